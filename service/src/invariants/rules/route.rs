//! Matches requests against the route of a rule. The names of placeholders do not matter, and neither does a query.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::driver::routing::{Segment, parameters_in, shape};

/// A method and a path with placeholders, such as `POST /orders/{id}`.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoutePattern {
    method: String,
    template: String,
    /// The template with its placeholders named by their numbers, since a user's names may repeat.
    numbered: String,
}

impl RoutePattern {
    pub fn parse(text: &str) -> Result<Self, String> {
        let (method, target) = text.trim().split_once(' ').unwrap_or_default();
        let template = target.trim_start().split('?').next().unwrap_or_default();
        if method.is_empty() || !method.bytes().all(|byte| byte.is_ascii_uppercase()) || !template.starts_with('/') {
            return Err(format!("{text:?} is no route; write one like \"POST /orders/{{id}}\""));
        }
        let (mut numbered, mut placeholders) = (String::new(), 0..);
        for segment in shape(template) {
            let part = match segment {
                Segment::Fixed(text) if text.contains(['{', '}']) || text.starts_with(':') => {
                    return Err(format!("{text:?} is no placeholder; write a whole part of the path as {{id}}"));
                }
                Segment::Fixed(text) => text.to_owned(),
                Segment::Any => format!("{{{}}}", placeholders.next().unwrap_or_default()),
                Segment::Rest => format!("{{*{}}}", placeholders.next().unwrap_or_default()),
            };
            numbered.extend(["/", &part]);
        }
        Ok(Self { method: method.to_owned(), template: template.to_owned(), numbered })
    }

    pub fn method(&self) -> &str {
        &self.method
    }

    pub(crate) fn is_same(&self, other: &Self) -> bool {
        (&self.method, &self.numbered) == (&other.method, &other.numbered)
    }

    pub(super) fn placeholder_count(&self) -> usize {
        self.shape().iter().filter(|segment| !matches!(segment, Segment::Fixed(_))).count()
    }

    /// Of two patterns that match a path, the one with the smaller shape is the more specific.
    pub(crate) fn shape(&self) -> Vec<Segment<'_>> {
        shape(&self.numbered)
    }

    /// Returns the values of the placeholders, if the pattern matches. `target` may have a query.
    pub fn ids_in(&self, method: &str, target: &str) -> Option<Vec<String>> {
        if method != self.method {
            return None;
        }
        let mut parameters = parameters_in(&self.numbered, target.split('?').next()?)?;
        (0..parameters.len()).map(|number| parameters.remove(&number.to_string())).collect()
    }

    /// Whether the pattern can refer to this route of a service. `/orders/{id}` does not refer to the route `/orders/search`.
    pub(super) fn may_refer_to(&self, route: &str) -> bool {
        let is_wider = |(own, other): (Segment<'_>, Segment<'_>)| {
            !matches!(own, Segment::Fixed(_)) && matches!(other, Segment::Fixed(_))
        };
        !self.shape().into_iter().zip(shape(route)).any(is_wider)
    }
}

impl fmt::Display for RoutePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.template)
    }
}
