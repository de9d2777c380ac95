//! Validates JSON against the schemas of the document, and also refuses fields that they don't name.

use serde_json::{Value, json};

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
    let mut root = json!({"components": document["components"], "allOf": [schema]});
    close_nested(&mut root);
    close(&mut root);
    let validator = jsonschema::draft202012::new(&root).expect("a valid schema");
    validator.validate(value).map_err(|error| format!("{}: {error}", error.instance_path()))
}

/// Closes each schema that describes a whole value. The parts of an `allOf` stay open for each other's fields.
fn close_nested(part: &mut Value) {
    for (keyword, value) in part.as_object_mut().into_iter().flatten() {
        match (keyword.as_str(), &mut *value) {
            ("items" | "additionalProperties", schema) => close(schema),
            ("properties", Value::Object(schemas)) => schemas.values_mut().for_each(close),
            ("oneOf", Value::Array(schemas)) => schemas.iter_mut().for_each(close),
            _ => {}
        }
        close_nested(value);
    }
    part.as_array_mut().into_iter().flatten().for_each(close_nested);
}

fn close(schema: &mut Value) {
    if schema.is_object() {
        schema["unevaluatedProperties"] = false.into();
    }
}

#[test]
fn a_field_that_no_schema_names_is_refused_at_any_depth() {
    let document = json!({"components": {"id": {"type": "object", "properties": {"id": {"type": "integer"}}}}});
    let id = json!({"$ref": "#/components/id"});
    let schema = json!({"allOf": [id, {"properties": {
        "list": {"items": id},
        "next": {"oneOf": [id, {"type": "null"}]},
        "map": {"additionalProperties": id},
    }}]});
    let good = json!({"id": 1, "list": [{"id": 2}], "next": {"id": 2}, "map": {"n1": {"id": 2}}});
    assert_eq!(validate(&document, &schema, &good), Ok(()));
    let new = json!({"id": 1, "new": 1});
    for bad in [json!({"list": [new]}), json!({"next": new}), json!({"map": {"n1": new}}), new] {
        assert!(validate(&document, &schema, &bad).is_err(), "{bad}");
    }
}
