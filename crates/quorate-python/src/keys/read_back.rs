//! Checks that a model can be read back. Every typed write does this, so it has to be much faster than Pydantic.

use std::rc::Rc;

use pyo3::exceptions::PyRecursionError;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{
    PyBool, PyDateTime, PyFloat, PyInt, PyList, PyMapping, PyString, PyTuple, PyType,
};

/// The names of the fields that lead to a difference, or `None` if there is none. `describe` returns the [`Model`] of a
/// class, or `None`.
#[pyfunction]
pub(crate) fn first_difference<'py>(
    value: &Bound<'py, PyAny>,
    read_back: &Bound<'py, PyAny>,
    describe: Bound<'py, PyAny>,
) -> PyResult<Difference> {
    let mut comparison = Comparison { describe, classes: Vec::new(), depth: 0 };
    comparison.of_values(value, read_back)
}

type Difference = Option<Vec<String>>;

/// A dataclass or a Pydantic model.
#[derive(FromPyObject)]
struct Model<'py> {
    /// The class without its type arguments.
    origin: Bound<'py, PyType>,
    fields: Vec<Bound<'py, PyString>>,
    may_have_extra: bool,
}

struct Comparison<'py> {
    describe: Bound<'py, PyAny>,
    /// The few classes that have occurred.
    classes: Vec<(Bound<'py, PyType>, Option<Rc<Model<'py>>>)>,
    depth: usize,
}

impl<'py> Comparison<'py> {
    fn of_values(
        &mut self,
        value: &Bound<'py, PyAny>,
        read_back: &Bound<'py, PyAny>,
    ) -> PyResult<Difference> {
        if is_plain(read_back) {
            return Ok(unless(value.eq(read_back)?));
        }
        if self.depth == DEPTH_MAX {
            return Err(PyRecursionError::new_err("the value contains itself"));
        }
        self.depth += 1;
        let difference = self.of_objects(value, read_back);
        self.depth -= 1;
        difference
    }

    fn of_objects(
        &mut self,
        value: &Bound<'py, PyAny>,
        read_back: &Bound<'py, PyAny>,
    ) -> PyResult<Difference> {
        if let Some(model) = self.model_of(read_back)?
            && value.is_instance(&model.origin)?
        {
            return self.of_models(value, read_back, &model);
        }
        if is_sequence(value) && is_sequence(read_back) {
            return self.of_sequences(value, read_back);
        }
        if let (Ok(value), Ok(read_back)) = (value.cast(), read_back.cast()) {
            return self.of_mappings(value, read_back);
        }
        Ok(unless(value.eq(read_back)? || is_same_time(value, read_back)?))
    }

    fn of_models(
        &mut self,
        value: &Bound<'py, PyAny>,
        read_back: &Bound<'py, PyAny>,
        model: &Model<'py>,
    ) -> PyResult<Difference> {
        // A subclass would lose its own fields and methods.
        if !self.model_of(value)?.is_some_and(|own| own.origin.is(&model.origin)) {
            return Ok(unless(false));
        }
        let py = value.py();
        let extra = if model.may_have_extra { extra_fields(read_back)? } else { Vec::new() };
        for name in model.fields.iter().chain(&extra) {
            let part = value.getattr_opt(name)?.unwrap_or_else(|| py.None().into_bound(py));
            if let Some(mut path) = self.of_values(&part, &read_back.getattr(name)?)? {
                path.insert(0, name.to_string());
                return Ok(Some(path));
            }
        }
        Ok(None)
    }

    fn of_sequences(
        &mut self,
        value: &Bound<'py, PyAny>,
        read_back: &Bound<'py, PyAny>,
    ) -> PyResult<Difference> {
        if value.len()? != read_back.len()? {
            return Ok(unless(false));
        }
        for (part, other) in value.try_iter()?.zip(read_back.try_iter()?) {
            if let Some(path) = self.of_values(&part?, &other?)? {
                return Ok(Some(path));
            }
        }
        Ok(None)
    }

    fn of_mappings(
        &mut self,
        value: &Bound<'py, PyMapping>,
        read_back: &Bound<'py, PyMapping>,
    ) -> PyResult<Difference> {
        if value.len()? != read_back.len()? {
            return Ok(unless(false));
        }
        for key in value.keys()? {
            if !read_back.contains(&key)? {
                return Ok(unless(false));
            }
            if let Some(path) =
                self.of_values(&value.get_item(&key)?, &read_back.get_item(&key)?)?
            {
                return Ok(Some(path));
            }
        }
        Ok(None)
    }

    fn model_of(&mut self, value: &Bound<'py, PyAny>) -> PyResult<Option<Rc<Model<'py>>>> {
        let class = value.get_type();
        if let Some((_, model)) = self.classes.iter().find(|(known, _)| known.is(&class)) {
            return Ok(model.clone());
        }
        let model = self.describe.call1((&class,))?.extract::<Option<Model<'py>>>()?.map(Rc::new);
        self.classes.push((class, model.clone()));
        Ok(model)
    }
}

/// A difference right here, unless the values are equal.
fn unless(are_equal: bool) -> Difference {
    (!are_equal).then(Vec::new)
}

fn is_plain(value: &Bound<'_, PyAny>) -> bool {
    value.is_none()
        || value.is_exact_instance_of::<PyString>()
        || value.is_exact_instance_of::<PyInt>()
        || value.is_exact_instance_of::<PyFloat>()
        || value.is_exact_instance_of::<PyBool>()
}

fn is_sequence(value: &Bound<'_, PyAny>) -> bool {
    value.is_instance_of::<PyList>() || value.is_instance_of::<PyTuple>()
}

fn extra_fields<'py>(model: &Bound<'py, PyAny>) -> PyResult<Vec<Bound<'py, PyString>>> {
    let extra = model.getattr(intern!(model.py(), "__pydantic_extra__"))?;
    if extra.is_none() {
        return Ok(Vec::new());
    }
    extra.try_iter()?.map(|name| Ok(name?.cast_into()?)).collect()
}

/// In the hour that repeats in autumn, `==` is false for any two time zones.
fn is_same_time(value: &Bound<'_, PyAny>, read_back: &Bound<'_, PyAny>) -> PyResult<bool> {
    if !value.is_instance_of::<PyDateTime>() || !read_back.is_instance_of::<PyDateTime>() {
        return Ok(false);
    }
    value.call_method0("isoformat")?.eq(read_back.call_method0("isoformat")?)
}

/// Twice the depth that JSON may have, because a root model adds a level that its JSON lacks.
const DEPTH_MAX: usize = 256;

/// How deeply the arrays and objects of a valid JSON text are nested. It may have `NaN`, which serde would refuse.
#[pyfunction]
pub(crate) fn json_depth(text: &str) -> usize {
    let mut bytes = text.bytes();
    let mut is_in_string = false;
    let mut depth = 0_usize;
    let mut deepest = 0;
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => _ = bytes.next(),
            b'[' | b'{' if !is_in_string => {
                depth += 1;
                deepest = deepest.max(depth);
            }
            b']' | b'}' if !is_in_string => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    deepest
}
