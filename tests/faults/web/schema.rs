//! Checks JSON against the part of JSON Schema that the API's description uses.

use serde_json::Value;

/// `document` is the whole description, into which references point.
pub(super) fn fits(document: &Value, schema: &Value, value: &Value) -> bool {
    let schema = resolved(document, schema);
    let fits = |schema: &Value, value: &Value| fits(document, schema, value);
    let member_fits = |name: &String, member| match (
        &schema["properties"][name],
        &schema["additionalProperties"],
    ) {
        (Value::Null, Value::Bool(false)) => false,
        (Value::Null, other) | (other, _) => fits(other, member),
    };
    let has = |name: &Value| value.get(name.as_str().unwrap()).is_some();
    let kinds = schema["type"]
        .as_array()
        .cloned()
        .or_else(|| schema.get("type").map(|it| vec![it.clone()]));
    kinds.is_none_or(|kinds| kinds.iter().any(|kind| kind == kind_of(value)))
        && schema["oneOf"]
            .as_array()
            .is_none_or(|all| all.iter().filter(|it| fits(it, value)).count() == 1)
        && schema["enum"].as_array().is_none_or(|all| all.contains(value))
        && schema["required"].as_array().is_none_or(|names| names.iter().all(has))
        && value.as_array().is_none_or(|items| items.iter().all(|it| fits(&schema["items"], it)))
        && value.as_object().is_none_or(|all| all.iter().all(|(name, it)| member_fits(name, it)))
}

pub(super) fn resolved<'a>(document: &'a Value, part: &'a Value) -> &'a Value {
    part["$ref"].as_str().map_or(part, |it| document.pointer(&it[1..]).unwrap())
}

fn kind_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}
