//! Turns rustdoc's JSON into facts: one line for each thing that a program can rely on.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use serde_json::Value;

/// The libraries of one checkout.
#[derive(Debug)]
pub(super) struct Crates {
    /// The JSON of each crate, by its name.
    json: BTreeMap<String, Value>,
}

/// An item, and the JSON of its crate.
#[derive(Debug, Clone, Copy)]
struct Item<'a> {
    of: &'a Value,
    json: &'a Value,
}

impl Crates {
    pub(super) fn read(directory: &Path) -> Result<Self, String> {
        let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", directory.display());
        let mut crates = BTreeMap::new();
        for file in fs::read_dir(directory).map_err(|error| failed(&error))?.flatten() {
            if let Some(name) = file.file_name().to_string_lossy().strip_suffix(".json") {
                let bytes = fs::read(file.path()).map_err(|error| failed(&error))?;
                crates.insert(
                    name.to_owned(),
                    serde_json::from_slice(&bytes).map_err(|error| failed(&error))?,
                );
            }
        }
        if crates.is_empty() {
            return Err(failed(&"no JSON files"));
        }
        Ok(Self { json: crates })
    }

    pub(super) fn facts(&self) -> BTreeSet<String> {
        let mut facts = BTreeSet::new();
        for (name, of) in &self.json {
            self.describe(
                name,
                Item { of, json: &of["index"][of["root"].to_string()] },
                &mut facts,
            );
        }
        facts
    }

    /// Adds the facts about `item`, which programs reach as `path`, and about all that it contains.
    fn describe(&self, path: &str, item: Item<'_>, facts: &mut BTreeSet<String>) {
        let (kind, inner) = item.kind();
        if kind == "module" && is_exempt(path) {
            return;
        }
        let details = match kind {
            "function" => item.render(&serde_json::json!([
                inner["header"]["is_async"],
                inner["generics"],
                inner["sig"]
            ])),
            "struct_field" => item.render(inner),
            "type_alias" | "constant" | "assoc_const" => item.render(&inner["type"]),
            _ => item.render(&inner["generics"]),
        };
        facts.insert(format!("{path} is a {kind} {details}"));
        if inner["header"]["is_const"] == true {
            facts.insert(format!("{path} is const"));
        }
        if kind == "module" {
            return self.describe_contents(path, item, facts);
        }
        let shape =
            inner["kind"].as_object().and_then(|kind| kind.values().next()).unwrap_or(inner);
        let ids = [&shape["fields"], shape, &shape["variants"], &shape["items"]]
            .into_iter()
            .find(|ids| ids.is_array());
        let ids = ids.unwrap_or(&Value::Null);
        let members: Vec<Item<'_>> = item.all(ids).collect();
        let names = |wanted: fn(&Item<'_>) -> bool| {
            members.iter().filter(|member| wanted(member)).map(Item::name).collect::<BTreeSet<_>>()
        };
        let has_private = shape["has_stripped_fields"] == true || array(ids).any(Value::is_null);
        let is_open = has_private || item.has_attribute("non_exhaustive");
        match kind {
            "struct" | "enum" | "variant" if !is_open => {
                facts.insert(format!("{path} has exactly {:?}", names(|_| true)))
            }
            "trait" => facts.insert(format!(
                "{path} requires {:?} {}",
                names(|member| member.is_required()),
                item.render(&inner["bounds"])
            )),
            _ => false,
        };
        for member in members {
            self.describe(&format!("{path}::{}", member.name()), member, facts);
        }
        for implementation in item.all(&inner["impls"]) {
            let (_, block) = implementation.kind();
            if block["trait"].is_null() {
                let header = item.render(&serde_json::json!([block["generics"], block["for"]]));
                for method in item.all(&block["items"]) {
                    let path = format!("{path}::{}", method.name());
                    facts.insert(format!("{path} exists for {header}"));
                    self.describe(&path, method, facts);
                }
            } else if block["blanket_impl"].is_null() && block["is_negative"] == false {
                let fact = format!(
                    "{} is implemented for {}",
                    item.render(&block["trait"]),
                    item.render(&block["for"])
                );
                // rustdoc also lists `From<A> for B` under `A`, but only while both are in one crate.
                if block["for"]["resolved_path"]["id"] == item.json["id"] {
                    facts.insert(format!("{path}: {fact}"));
                }
                facts.insert(fact);
            }
        }
    }

    /// Describes the contents of a module as those of `path`.
    fn describe_contents(&self, path: &str, module: Item<'_>, facts: &mut BTreeSet<String>) {
        for item in module.all(&module.kind().1["items"]) {
            let ("use", import) = item.kind() else {
                self.describe(&format!("{path}::{}", item.name()), item, facts);
                continue;
            };
            let named = format!("{path}::{}", import["name"].as_str().unwrap_or_default());
            match self.resolve(item, &import["id"]) {
                Some(target) if import["is_glob"] == true => {
                    self.describe_contents(path, target, facts);
                }
                Some(target) => self.describe(&named, target, facts),
                None => drop(facts.insert(format!("{named} is re-exported from another project"))),
            }
        }
    }

    /// The item `id` as `from` refers to it, also if another crate defines it.
    fn resolve<'a>(&'a self, from: Item<'a>, id: &Value) -> Option<Item<'a>> {
        from.get(id).filter(|item| item.json["crate_id"] == 0).or_else(|| {
            let wanted = &from.of["paths"][id.to_string()];
            let of = self.json.get(wanted["path"][0].as_str()?)?;
            let mut paths = of["paths"].as_object()?.iter();
            let (id, _) = paths
                .find(|(_, it)| it["path"] == wanted["path"] && it["kind"] == wanted["kind"])?;
            Some(Item { of, json: of["index"].get(id)? })
        })
    }
}

impl<'a> Item<'a> {
    fn get(self, id: &Value) -> Option<Self> {
        Some(Self { json: self.of["index"].get(id.to_string())?, ..self })
    }

    fn all(self, ids: &'a Value) -> impl Iterator<Item = Self> {
        array(ids).filter_map(move |id| self.get(id))
    }

    fn name(&self) -> &'a str {
        self.json["name"].as_str().unwrap_or_default()
    }

    fn has_attribute(self, text: &str) -> bool {
        self.json["attrs"].to_string().contains(text)
    }

    fn kind(self) -> (&'a str, &'a Value) {
        let inner = self.json["inner"].as_object().and_then(|inner| inner.iter().next());
        inner.map_or(("", &Value::Null), |(kind, inner)| (kind, inner))
    }

    /// Whether an implementation of a trait must provide this item.
    fn is_required(&self) -> bool {
        match self.kind() {
            ("function", function) => function["has_body"] == false,
            ("assoc_const", constant) => constant["value"].is_null(),
            (_, other) => other["type"].is_null(),
        }
    }

    /// A type or signature, without what does not matter to callers: ids, modules, and the names of parameters.
    fn render(self, json: &Value) -> String {
        let list = |parts: Vec<String>| {
            let parts: Vec<String> = parts.into_iter().filter(|part| !part.is_empty()).collect();
            if parts.len() > 1 { format!("({})", parts.join(" ")) } else { parts.concat() }
        };
        match json {
            Value::Object(fields) if fields.contains_key("path") && fields.contains_key("id") => {
                let defined = array(&self.of["paths"][json["id"].to_string()]["path"]).next_back();
                let name = defined.unwrap_or_else(|| &json["path"]).as_str().unwrap_or_default();
                list(vec![
                    name.rsplit("::").next().unwrap_or(name).to_owned(),
                    self.render(&json["args"]),
                ])
            }
            Value::Object(fields) if fields.contains_key("is_c_variadic") => {
                let inputs = array(&json["inputs"]).map(|input| self.render(&input[1]));
                format!("{} -> {}", list(inputs.collect()), self.render(&json["output"]))
            }
            Value::Object(fields) => list(
                fields
                    .iter()
                    .map(|(name, field)| match (name.as_str(), field) {
                        ("borrowed_ref", _) => format!("&{}", self.render(field)),
                        (_, Value::Bool(true)) => name.clone(),
                        _ => self.render(field),
                    })
                    .collect(),
            ),
            Value::Array(parts) => list(parts.iter().map(|part| self.render(part)).collect()),
            Value::String(text) if text != "none" => text.clone(),
            Value::Bool(true) => "async".to_owned(),
            _ => String::new(),
        }
    }
}

/// Whether the module at `path` only connects the workspace's own crates, so that programs can't rely
/// on it. An item in it is still described under any other path that exports it.
fn is_exempt(path: &str) -> bool {
    // Up to 0.1.1, `driver` was a hidden module beside `internal`.
    path.ends_with("::internal") || path == "quorate_tokio::driver"
}

fn array(json: &Value) -> std::slice::Iter<'_, Value> {
    json.as_array().map_or_else(Default::default, |values| values.iter())
}
