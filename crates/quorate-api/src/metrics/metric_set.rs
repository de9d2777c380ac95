//! Declares a set of metrics, with the name, type and help text of each in one place.

/// Declares a struct of metrics, and its method `register`. The doc comment of a field is the help
/// text of the metric. `in Seconds` after the name adds a unit.
macro_rules! metric_set {
    ($visibility:vis struct $set:ident {
        $(#[doc = $help:literal] $field:ident: $kind:ty = $name:literal $(in $unit:ident)?,)*
    }) => {
        #[derive(Debug, Default)]
        $visibility struct $set {
            $($field: $kind,)*
        }

        impl $set {
            $visibility fn register(&self, registry: &mut prometheus_client::registry::Registry) {
                $(metric_set!(@add registry, $name, $help.trim(), self.$field.clone() $(, $unit)?);)*
            }
        }
    };
    (@add $registry:ident, $name:expr, $help:expr, $metric:expr) => {
        $registry.register($name, $help, $metric)
    };
    (@add $registry:ident, $name:expr, $help:expr, $metric:expr, $unit:ident) => {
        $registry.register_with_unit($name, $help, prometheus_client::registry::Unit::$unit, $metric)
    };
}

pub(super) use metric_set;
