//! Checks JSON against the part of JSON Schema that the API's description uses.

use serde_json::Value;

/// An OpenAPI document.
pub(super) struct Description(pub(super) Value);

impl Description {
    /// The schema of a response; `null`, which everything fits, if there is none.
    pub(super) fn of_response(&self, method: &str, path: &str, status: u16) -> &Value {
        let responses = &self.0["paths"][path][method]["responses"];
        let response = responses.get(status.to_string()).unwrap_or(&responses["default"]);
        &self.resolved(response)["content"]["application/json"]["schema"]
    }

    pub(super) fn fits(&self, schema: &Value, value: &Value) -> bool {
        let schema = self.resolved(schema);
        let is_listed = schema["enum"].as_array().is_none_or(|listed| listed.contains(value));
        has_type(schema, value)
            && is_listed
            && self.fits_one_choice(schema, value)
            && self.parts_fit(schema, value)
    }

    fn fits_one_choice(&self, schema: &Value, value: &Value) -> bool {
        let Some(choices) = schema["oneOf"].as_array() else { return true };
        choices.iter().filter(|choice| self.fits(choice, value)).count() == 1
    }

    fn parts_fit(&self, schema: &Value, value: &Value) -> bool {
        if let Some(items) = value.as_array() {
            return items.iter().all(|item| self.fits(&schema["items"], item));
        }
        let Some(members) = value.as_object() else { return true };
        let mut required = schema["required"].as_array().into_iter().flatten();
        required.all(|name| members.contains_key(name.as_str().unwrap()))
            && members.iter().all(|(name, member)| self.member_fits(schema, name, member))
    }

    fn member_fits(&self, schema: &Value, name: &str, member: &Value) -> bool {
        let own = schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]);
        *own != Value::Bool(false) && self.fits(own, member)
    }

    fn resolved<'a>(&'a self, part: &'a Value) -> &'a Value {
        match part["$ref"].as_str() {
            Some(reference) => self.0.pointer(reference.trim_start_matches('#')).unwrap(),
            None => part,
        }
    }
}

fn has_type(schema: &Value, value: &Value) -> bool {
    let actual = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    match &schema["type"] {
        Value::Null => true,
        Value::Array(allowed) => allowed.iter().any(|name| name == actual),
        allowed => allowed == actual,
    }
}
