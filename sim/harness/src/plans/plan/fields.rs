//! What baselines have shown about the fields of responses, rows and calls. A trial stores it, so a replay need not learn it again.

use dacapo_core::ServiceName;
use serde::{Deserialize, Serialize};

/// The class of one field. A field without a rule counts as state, and is compared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FieldRule {
    pub scope: FieldScope,
    pub path: FieldPath,
    pub class: FieldClass,
}

/// The responses, rows or calls to which a rule applies.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FieldScope {
    Everywhere,
    Route(String),
    Request(u32),
    Table(String),
    Call { provider: ServiceName, route: String },
}

/// The path from the root of a response, a table or a list of calls to a value.
pub type FieldPath = Vec<PathStep>;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PathStep {
    /// A field of JSON or of a form, or a column.
    Field(String),
    /// Any item of a list, line of a text, row or call.
    Item,
    /// The key of an entry in a map by ids, or the tag of an element.
    Key,
    /// The value of such an entry, the text of an element, or the body of a call.
    Content,
    /// The target of a redirect or of a call.
    Url,
    /// An element of HTML or XML. Its name is its `name`, `id` or first class, or else its tag.
    Element {
        selector: String,
        name: String,
    },
    Attribute(String),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FieldClass {
    /// Its value differs between baselines.
    Noise,
    /// In its text, the word of this form that follows the characters `after` differs between baselines.
    NoisyWord { after: String, form: WordForm },
    /// Even its structure or its presence differs between baselines.
    Unstable,
    /// The number after this word changes while its object stays the same, so it is not an identifier.
    Quantity { after: String },
    /// The response issues an identifier at this place of a flow.
    Issues { place: String },
    /// Identifiers flow from or into fields of this name.
    Refers { name: String },
    /// The test addresses objects by the segment of a path that follows this one.
    Addresses { after: String },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WordForm {
    Number,
    Time,
    Token,
    /// Any word of so many bytes.
    Length(usize),
    /// All the rest of the text.
    Rest,
}

impl FieldRule {
    pub const fn new(scope: FieldScope, path: FieldPath, class: FieldClass) -> Self {
        Self { scope, path, class }
    }
}
