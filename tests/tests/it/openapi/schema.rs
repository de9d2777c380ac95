//! Validates JSON against the part of JSON Schema that the document uses. Unlike a standard validator, it refuses
//! fields that a schema does not name.

use serde_json::Value;

/// The keywords that [`validate`] checks, and those that only explain. Any other would be ignored unnoticed.
const KEYWORDS: &str = "type enum required properties additionalProperties items allOf oneOf description default deprecated";

/// The target of `value` if it is a `$ref`, otherwise `value` itself.
pub(super) fn resolve<'a>(document: &'a Value, value: &'a Value) -> &'a Value {
    let Some(target) = value["$ref"].as_str() else { return value };
    let found = document.pointer(target.trim_start_matches('#'));
    found.unwrap_or_else(|| panic!("the document lacks {target}"))
}

/// The elements of an array; none for any other value.
pub(super) fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The fields of an object; none for any other value.
pub(super) fn fields(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    value.as_object().into_iter().flatten().map(|(name, field)| (name.as_str(), field))
}

/// Returns the first difference between `value` and `schema`.
pub(super) fn validate(document: &Value, schema: &Value, value: &Value) -> Result<(), String> {
    let parts = parts(document, schema);
    for part in &parts {
        validate_part(document, part, value)?;
    }
    if parts.iter().any(|part| part.get("oneOf").is_some()) {
        return Ok(());
    }
    for (name, field) in fields(value) {
        let named = parts.iter().find_map(|part| part["properties"].get(name));
        match named.or_else(|| parts.iter().find_map(|part| part.get("additionalProperties"))) {
            None => return Err(format!("the schema lacks `{name}`")),
            Some(Value::Bool(true)) => {}
            Some(schema) => {
                validate(document, schema, field).map_err(|error| format!("{name}: {error}"))?;
            }
        }
    }
    Ok(())
}

/// A schema, and all that it includes through `allOf`.
fn parts<'a>(document: &'a Value, schema: &'a Value) -> Vec<&'a Value> {
    let schema = resolve(document, schema);
    assert!(schema.is_object(), "{schema} is not a schema");
    let included = elements(&schema["allOf"]).flat_map(|part| parts(document, part));
    included.chain([schema]).collect()
}

/// Checks everything but the values of fields, which may be named in another part.
fn validate_part(document: &Value, part: &Value, value: &Value) -> Result<(), String> {
    for (keyword, _) in fields(part) {
        assert!(KEYWORDS.split(' ').any(|it| it == keyword), "`{keyword}` is not implemented here");
    }
    if part.get("type").is_some_and(|kind| !has_type(value, kind)) {
        return Err(format!("{value} is not of type {}", part["type"]));
    }
    if part["enum"].as_array().is_some_and(|allowed| !allowed.contains(value)) {
        return Err(format!("{value} is not one of {}", part["enum"]));
    }
    let mut required = elements(&part["required"]).filter_map(Value::as_str);
    if let Some(name) = required.find(|name| value.is_object() && value.get(name).is_none()) {
        return Err(format!("`{name}` is missing"));
    }
    let choices: Vec<_> =
        elements(&part["oneOf"]).map(|it| validate(document, it, value)).collect();
    if !choices.is_empty() && choices.iter().filter(|it| it.is_ok()).count() != 1 {
        return Err(format!("exactly one choice must match: {choices:?}"));
    }
    let Some(items) = part.get("items") else { return Ok(()) };
    for element in elements(value) {
        validate(document, items, element)?;
    }
    Ok(())
}

fn has_type(value: &Value, kind: &Value) -> bool {
    match value {
        _ if kind.is_array() => elements(kind).any(|kind| has_type(value, kind)),
        Value::Null => kind == "null",
        Value::Bool(_) => kind == "boolean",
        Value::Number(number) => kind == "number" || (kind == "integer" && !number.is_f64()),
        Value::String(_) => kind == "string",
        Value::Array(_) => kind == "array",
        Value::Object(_) => kind == "object",
    }
}

#[test]
fn each_kind_of_difference_is_found() {
    use serde_json::json;

    let document = json!({"id": {"type": "object", "required": ["id"], "properties": {"id": {"type": "integer"}}}});
    let schema = json!({"allOf": [{"$ref": "#/id"}, {"properties": {
        "tags": {"type": "array", "items": {"enum": ["a"]}},
        "next": {"oneOf": [{"$ref": "#/id"}, {"type": "null"}]},
        "lags": {"additionalProperties": {"type": ["number", "null"]}},
    }}]});
    let good = json!({"id": 1, "tags": ["a"], "next": {"id": 2}, "lags": {"n1": 0.5, "n2": null}});
    assert_eq!(validate(&document, &schema, &good), Ok(()));
    for (bad, reason) in [
        (json!({}), "`id` is missing"),
        (json!({"id": 1.5}), "id: 1.5 is not of type"),
        (json!({"id": 1, "new": 1}), "the schema lacks `new`"),
        (json!({"id": 1, "tags": ["b"]}), "is not one of"),
        (json!({"id": 1, "next": {"id": 2, "new": 1}}), "the schema lacks `new`"),
        (json!({"id": 1, "lags": {"n1": "far"}}), "lags: n1: "),
    ] {
        let error = validate(&document, &schema, &bad).unwrap_err();
        assert!(error.contains(reason), "{bad}: {error}");
    }
}
