//! Compatibility of the public API with programs in other languages.

use std::collections::HashSet;

use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto, FileDescriptorSet};
use weir_proto::Message;

/// The fields and methods of every released version, one a line. None may change or disappear.
const RELEASED: &str = include_str!("released.txt");

fn files() -> Vec<FileDescriptorProto> {
    FileDescriptorSet::decode(weir_proto::v1::DESCRIPTORS).expect("the descriptors decode").file
}

fn field(message: &str, field: &FieldDescriptorProto) -> String {
    let kind = match field.type_name() {
        "" => Type::as_str_name(&field.r#type()).trim_start_matches("TYPE_").to_lowercase(),
        name => name.trim_start_matches('.').to_owned(),
    };
    let label = if field.label() == Label::Repeated { "repeated " } else { "" };
    format!("{message}.{} = {}: {label}{kind}", field.name(), field.number())
}

fn fields(outer: &str, message: &DescriptorProto, all: &mut HashSet<String>) {
    let name = format!("{outer}{}", message.name());
    all.extend(message.field.iter().map(|it| field(&name, it)));
    message.nested_type.iter().for_each(|inner| fields(&format!("{name}."), inner, all));
}

#[test]
fn every_released_field_and_method_keeps_its_name_number_and_type() {
    let mut all = HashSet::new();
    for file in files() {
        file.message_type.iter().for_each(|message| fields("", message, &mut all));
        for service in &file.service {
            all.extend(service.method.iter().map(|method| {
                let stream = |is_stream| if is_stream { "stream " } else { "" };
                format!(
                    "{}.{}({}{}) returns ({}{})",
                    service.name(),
                    method.name(),
                    stream(method.client_streaming()),
                    method.input_type().trim_start_matches('.'),
                    stream(method.server_streaming()),
                    method.output_type().trim_start_matches('.'),
                )
            }));
        }
    }
    let gone: Vec<_> = RELEASED.lines().filter(|line| !all.contains(*line)).collect();
    assert!(gone.is_empty(), "{gone:#?}");
}

/// Without `go_package`, protoc-gen-go fails with "unable to determine Go import path".
#[test]
fn every_file_names_its_go_and_java_package() {
    for file in files() {
        let options = file.options.clone().unwrap_or_default();
        assert_eq!(options.go_package(), "weir/v1;weirv1", "{}", file.name());
        // The same as protoc's default, so that released Java programs still find `StreamsGrpc`.
        assert_eq!(options.java_package(), file.package(), "{}", file.name());
        assert!(options.java_multiple_files(), "{}", file.name());
    }
}

/// JSON writes bytes in base64, so a key that is typed into such a field names another stream.
#[test]
fn every_request_can_name_its_stream_as_text() {
    let messages = files().into_iter().flat_map(|file| file.message_type);
    let requests = messages.filter(|message| message.name().ends_with("Request"));
    // A token is JSON, so it cannot hold a name that is not text.
    for request in requests.filter(|request| request.name() != "IssueTokenRequest") {
        let names_stream_as = |kind| {
            request.field.iter().any(|it| it.name().starts_with("stream") && it.r#type() == kind)
        };
        assert_eq!(
            names_stream_as(Type::String),
            names_stream_as(Type::Bytes),
            "{}",
            request.name()
        );
    }
}
