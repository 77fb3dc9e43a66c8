//! `Api`: a client of a node's HTTP API that holds every reply to the description that the node serves.

use serde_json::{Value, json};

use super::curl;
use super::schema::Description;

/// The path of the stream `a/b`, whose name needs an escape.
pub(super) const ENTRIES: &str = "/v1/streams/a%2Fb/entries";

pub(super) struct Api {
    address: String,
    description: Description,
}

#[derive(Debug, PartialEq)]
pub(super) struct Reply {
    pub(super) status: u16,
    pub(super) json: Value,
}

impl Api {
    pub(super) fn at(address: String) -> Self {
        let (_, text) = curl(&[&format!("http://{address}/v1/openapi.json")]);
        let description = Description(serde_json::from_str(&text).expect(&text));
        Self { address, description }
    }

    /// The method and the path of each route, for the stream `s` and the group `g`.
    pub(super) fn routes(&self) -> Vec<(String, String)> {
        let mut routes = Vec::new();
        for (pattern, methods) in self.description.0["paths"].as_object().unwrap() {
            let path = pattern.replace("{name}", "s").replace("{group}", "g");
            routes.extend(methods.as_object().unwrap().keys().map(|it| (it.clone(), path.clone())));
        }
        routes
    }

    /// `options` are curl's.
    pub(super) fn get(&self, path: &str, options: &[&str]) -> Reply {
        self.ask("get", path, options)
    }

    /// Appends to [`ENTRIES`].
    pub(super) fn append(&self, body: &str, options: &[&str]) -> Reply {
        self.ask("post", ENTRIES, &[&["--data-binary", body], options].concat())
    }

    /// `method` is in lower case, as in the description.
    pub(super) fn send(&self, method: &str, path: &str, body: &Value, options: &[&str]) -> Reply {
        self.ask(
            method,
            path,
            &[&["-X", &method.to_uppercase(), "-d", &body.to_string()], options].concat(),
        )
    }

    fn ask(&self, method: &str, path: &str, options: &[&str]) -> Reply {
        let url = format!("http://{}{path}", self.address);
        let (status, text) = curl(&[options, &[&url]].concat());
        let json = serde_json::from_str(&text).expect(&text);

        let schema = self.description.of_response(method, &pattern_of(path), status);
        assert!(self.description.fits(schema, &json), "{path}: {json}");
        assert!(!self.description.fits(schema, &json!({ "other": 1 })), "{path} is not described");
        Reply { status, json }
    }
}

/// A path as the description has it: without its query and its names.
fn pattern_of(path: &str) -> String {
    let path = path.split('?').next().unwrap();
    match path.split('/').collect::<Vec<_>>()[..] {
        ["", "v1", "streams", _] => "/v1/streams/{name}".to_owned(),
        ["", "v1", "streams", _, rest] => format!("/v1/streams/{{name}}/{rest}"),
        ["", "v1", "streams", _, "groups", _, ref rest @ ..] => {
            [&["/v1/streams/{name}/groups/{group}"], rest].concat().join("/")
        }
        _ => path.to_owned(),
    }
}

impl Reply {
    /// The JSON of a success.
    #[track_caller]
    pub(super) fn ok(self) -> Value {
        assert_eq!(self.status, 200, "{}", self.json);
        self.json
    }

    #[track_caller]
    pub(super) fn assert_refused(&self, status: u16, reason: &str) {
        let error = &self.json["error"];
        assert_eq!(self.status, status, "{}", self.json);
        assert_eq!(error["reason"], reason, "{error}");
        assert_eq!(error["outcome"], "NONE", "{error}");
    }
}
