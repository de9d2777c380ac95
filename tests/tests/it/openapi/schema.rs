//! Validates JSON against the part of JSON Schema that the document uses. Unlike a standard validator, it refuses
//! fields that a schema does not name.

use regex::Regex;
use serde_json::Value;

/// The keywords that [`validate`] checks, and those that only explain. Any other would be ignored unnoticed.
const KEYWORDS: &str = "type enum required properties additionalProperties items allOf oneOf \
    minimum maximum minLength maxLength maxItems pattern not if then else dependentRequired \
    description default deprecated";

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
            None | Some(Value::Bool(false)) => return Err(format!("the schema lacks `{name}`")),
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
    validate_limits(part, value)?;
    validate_combinations(document, part, value)?;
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

/// Checks the range of an integer, the length of a string or an array, and the pattern of a string.
fn validate_limits(part: &Value, value: &Value) -> Result<(), String> {
    let characters = value.as_str().map(|text| text.chars().count() as i128);
    let items = value.as_array().map(|items| items.len() as i128);
    for (keyword, size) in [
        ("minimum", integer(value)),
        ("maximum", integer(value)),
        ("minLength", characters),
        ("maxLength", characters),
        ("maxItems", items),
    ] {
        let Some((size, limit)) = size.zip(integer(&part[keyword])) else { continue };
        let is_within = if keyword.starts_with("min") { size >= limit } else { size <= limit };
        if !is_within {
            return Err(format!("{size} is beyond `{keyword}`, which is {limit}"));
        }
    }
    if let Some((text, pattern)) = value.as_str().zip(part["pattern"].as_str())
        && !Regex::new(pattern).expect("a valid pattern").is_match(text)
    {
        return Err(format!("{value} does not match {pattern}"));
    }
    Ok(())
}

fn integer(value: &Value) -> Option<i128> {
    value.as_i64().map(i128::from).or_else(|| value.as_u64().map(i128::from))
}

/// Checks which fields occur together. The schemas of `if`, `then`, `else` and `not` can't restrict values of fields.
fn validate_combinations(document: &Value, part: &Value, value: &Value) -> Result<(), String> {
    let holds = |schema: &Value| {
        assert!(schema.get("properties").is_none(), "{schema} is not implemented here");
        validate_part(document, schema, value).is_ok()
    };
    if part.get("not").is_some_and(holds) {
        return Err(format!("must not match {}", part["not"]));
    }
    if let Some(condition) = part.get("if") {
        let branch = &part[if holds(condition) { "then" } else { "else" }];
        if !holds(branch) {
            return Err(format!("must match {branch}"));
        }
    }
    for (name, others) in fields(&part["dependentRequired"]) {
        let is_present = |name: &str| value.get(name).is_some();
        if is_present(name) && !elements(others).filter_map(Value::as_str).all(is_present) {
            return Err(format!("`{name}` needs {others}"));
        }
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

#[test]
fn limits_and_combinations_of_fields_are_checked() {
    use serde_json::json;

    let has = |name: &str| json!({"required": [name]});
    let either = json!({"if": has("a"), "then": {"not": has("b")}, "else": has("b"), "additionalProperties": true});
    let paired = json!({"dependentRequired": {"a": ["b"]}, "additionalProperties": true});
    for (schema, good, bad) in [
        (json!({"minimum": 0}), json!(0), json!(-1)),
        (json!({"maximum": u64::MAX - 1}), json!(u64::MAX - 1), json!(u64::MAX)),
        (json!({"minLength": 1}), json!("a"), json!("")),
        (json!({"maxLength": 1}), json!("ü"), json!("ab")),
        (json!({"maxItems": 1}), json!([1]), json!([1, 2])),
        (json!({"pattern": "^a+$"}), json!("aa"), json!("ab")),
        (json!({"additionalProperties": false}), json!({}), json!({"a": 1})),
        (either.clone(), json!({"a": 1}), json!({"a": 1, "b": 1})),
        (either, json!({"b": 1}), json!({})),
        (paired, json!({"a": 1, "b": 1}), json!({"a": 1})),
    ] {
        assert_eq!(validate(&Value::Null, &schema, &good), Ok(()));
        assert!(validate(&Value::Null, &schema, &bad).is_err(), "{schema} allows {bad}");
    }
}
