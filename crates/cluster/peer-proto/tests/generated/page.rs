//! The reference in docs/reference/grpc-reference.md: services, methods, messages and fields, with the comments of the
//! protos. Never a text of its own about what a call does.

use std::collections::HashMap;
use std::fmt::Write;

use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{
    DescriptorProto, FieldDescriptorProto, FileDescriptorProto, MethodDescriptorProto,
};

/// Numbers of fields in `descriptor.proto`: they make up the paths of comments.
const FILE_MESSAGE: i32 = 4;
const FILE_ENUM: i32 = 5;
const ENUM_VALUE: i32 = 2;
const FILE_SERVICE: i32 = 6;
const FILE_SYNTAX: i32 = 12;
const MESSAGE_FIELD: i32 = 2;
const MESSAGE_ONEOF: i32 = 8;
const SERVICE_METHOD: i32 = 2;

/// The comments of a file by the path of what they describe.
struct Comments(HashMap<Vec<i32>, String>);

impl Comments {
    fn of(file: &FileDescriptorProto) -> Self {
        let locations = file.source_code_info.iter().flat_map(|info| &info.location);
        let comment = |text: &str| {
            text.lines()
                .map(|line| line.strip_prefix(' ').unwrap_or(line))
                .collect::<Vec<_>>()
                .join("\n")
        };
        Self(locations.map(|at| (at.path.clone(), comment(at.leading_comments()))).collect())
    }

    fn at(&self, path: &[i32]) -> &str {
        self.0.get(path).map_or("", |comment| comment.trim())
    }

    /// On one line, for a cell of a table.
    fn cell(&self, path: &[i32]) -> String {
        self.at(path).split_whitespace().collect::<Vec<_>>().join(" ").replace('|', "\\|")
    }
}

/// The reference of some files: their services and the comments at their heads, then all messages.
pub(crate) fn of(files: &[FileDescriptorProto]) -> String {
    let mut page = String::new();
    for file in files {
        let comments = Comments::of(file);
        for (service, at) in file.service.iter().zip(0..) {
            let path = [FILE_SERVICE, at];
            add(&mut page, format_args!("\n## {}\n\n{}\n", service.name(), comments.at(&path)));
            for (method, at) in service.method.iter().zip(0..) {
                let path = [&path[..], &[SERVICE_METHOD, at]].concat();
                let name = method.name();
                let about = comments.at(&path);
                add(
                    &mut page,
                    format_args!("\n### {name}\n\n`{}`\n\n{about}\n", signature(method)),
                );
            }
        }
        page.push_str(&head(file));
    }
    page.push_str("\n## Messages\n");
    for file in files {
        let comments = Comments::of(file);
        for (message, at) in file.message_type.iter().zip(0..) {
            show_message(&mut page, message, &comments, &[FILE_MESSAGE, at]);
        }
        for (choice, at) in file.enum_type.iter().zip(0..) {
            add(
                &mut page,
                format_args!("\n### {}\n\n| value | meaning |\n|---|---|\n", choice.name()),
            );
            for (value, index) in choice.value.iter().zip(0..) {
                let about = comments.cell(&[FILE_ENUM, at, ENUM_VALUE, index]);
                add(&mut page, format_args!("| `{}` | {about} |\n", value.name()));
            }
        }
    }
    page
}

/// The comment at the head of a file, without its first paragraph.
fn head(file: &FileDescriptorProto) -> String {
    let comments = Comments::of(file);
    let text = comments.at(&[FILE_SYNTAX]);
    text.split_once("\n\n").map_or_else(String::new, |(_, rest)| format!("\n{rest}\n"))
}

fn signature(method: &MethodDescriptorProto) -> String {
    let side = |name: &str, is_stream| {
        let stream = if is_stream { "stream " } else { "" };
        format!("{stream}{}", short(name))
    };
    let request = side(method.input_type(), method.client_streaming());
    let response = side(method.output_type(), method.server_streaming());
    format!("{}({request}) returns ({response})", method.name())
}

fn show_message(page: &mut String, message: &DescriptorProto, comments: &Comments, path: &[i32]) {
    add(page, format_args!("\n### {}\n", message.name()));
    if !comments.at(path).is_empty() {
        add(page, format_args!("\n{}\n", comments.at(path)));
    }
    if message.field.is_empty() {
        return page.push_str("\nNo fields.\n");
    }
    page.push_str("\n| field | type | meaning |\n|---|---|---|\n");
    let mut oneof_shown = None;
    for (field, at) in message.field.iter().zip(0..) {
        let oneof = field.oneof_index.filter(|_| !field.proto3_optional());
        if let Some(index) = oneof.filter(|_| oneof != oneof_shown) {
            let name = usize::try_from(index).ok().and_then(|index| message.oneof_decl.get(index));
            let about = comments.cell(&[path, &[MESSAGE_ONEOF, index]].concat());
            let name = name.map_or("", |oneof| oneof.name());
            add(page, format_args!("| `{name}` | one of the next | {about} |\n"));
        }
        oneof_shown = oneof;
        let about = comments.cell(&[path, &[MESSAGE_FIELD, at]].concat());
        let indent = if oneof.is_some() { "&nbsp;&nbsp;" } else { "" };
        let kind = kind(message, field);
        add(page, format_args!("| {indent}`{}` | {kind} | {about} |\n", field.name()));
    }
}

fn kind(message: &DescriptorProto, field: &FieldDescriptorProto) -> String {
    let entry = |it: &&DescriptorProto| {
        it.options.as_ref().is_some_and(|it| it.map_entry())
            && it.name() == short(field.type_name())
    };
    if let Some(map) = message.nested_type.iter().find(entry) {
        let of = |field| kind(map, field);
        return format!("map of {}", map.field.iter().map(of).collect::<Vec<_>>().join(" to "));
    }
    let name = match field.type_name() {
        "" => Type::as_str_name(&field.r#type()).trim_start_matches("TYPE_").to_lowercase(),
        name => format!("[{0}](#{1})", short(name), short(name).to_lowercase()),
    };
    match (field.label() == Label::Repeated, field.proto3_optional()) {
        (true, _) => format!("repeated {name}"),
        (_, true) => format!("optional {name}"),
        _ => name,
    }
}

fn short(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}

fn add(page: &mut String, text: std::fmt::Arguments<'_>) {
    page.write_fmt(text).expect("writing to a string does not fail");
}
