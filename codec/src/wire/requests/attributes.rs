//! Checks the attributes of requests, and leaves out those of new runs that cannot be stored.

use std::collections::BTreeSet;

use holdfast_proto::{names, v1};
use holdfast_scheduler::{bounds, entry::Warning, ids::Name, values::attribute::Attribute};

use super::{Checked, required, valid};

/// The attributes of a new run. People only search by them, so one that cannot be stored does not
/// prevent the start. It is left out with a warning: one with a bad name, an empty or very long
/// text, or a ninth one.
pub(super) fn labels(
    attributes: Vec<v1::Attribute>,
    warnings: &mut Vec<Warning>,
) -> Checked<Vec<(Name, Attribute)>> {
    let mut labels: Vec<(Name, Attribute)> = Vec::new();
    for label in attributes {
        if let Err(bad) = check(&label) {
            warnings.push(Warning::of_attribute(&label.name, &bad));
            continue;
        }
        let (name, value) = attribute(label)?;
        if has_room(&labels, &name) {
            labels.push((name, value));
        } else {
            warnings.push(Warning::too_many_attributes(name.as_str()));
        }
    }
    Ok(labels)
}

fn has_room(labels: &[(Name, Attribute)], name: &Name) -> bool {
    let names: BTreeSet<&Name> = labels.iter().map(|(known, _)| known).collect();
    names.contains(name) || names.len() < bounds::ATTRIBUTES_PER_RUN_MAX
}

fn check(label: &v1::Attribute) -> Result<(), String> {
    names::attribute_name(&label.name)?;
    if let Some(v1::attribute::Value::Text(text)) = &label.value {
        names::attribute_text(text)?;
    }
    Ok(())
}

pub fn attributes(attributes: Vec<v1::Attribute>) -> Checked<Vec<(Name, Attribute)>> {
    attributes.into_iter().map(attribute).collect()
}

pub(super) fn attribute(attribute: v1::Attribute) -> Checked<(Name, Attribute)> {
    use v1::attribute::Value;
    let value = match required("attribute.value", attribute.value)? {
        Value::Flag(flag) => Attribute::Flag(flag),
        Value::Number(number) => Attribute::Number(number),
        Value::Text(text) => {
            let text = valid("attribute.text", &text, names::attribute_text)?;
            valid("attribute.text", &text, Attribute::text)?
        }
    };
    let name = valid("attribute.name", &attribute.name, names::attribute_name)?;
    Ok((Name::from_stored(&name), value))
}
