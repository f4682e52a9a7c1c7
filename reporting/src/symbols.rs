//! The symbols of services in drawings: a colour, a shape and letters.
//!
//! The colours are those of Okabe and Ito, which can be distinguished with any kind of colour vision. A symbol follows
//! from the name alone, so that it is the same in every picture, whichever other services there are.

use std::collections::BTreeMap;

use maud::{Html, html};

/// The number of colours in the stylesheet: `.c0` to `.c7`.
const COLOURS: usize = 8;
/// The number of shapes that `glyph` can draw.
const SHAPES: usize = 6;

/// The symbol of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Symbol {
    /// The number of its colour.
    pub colour: usize,
    /// The number of its shape.
    pub shape: usize,
    /// One or two letters.
    pub letters: String,
}

/// The symbols of all services.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Symbols(BTreeMap<String, Symbol>);

impl Symbols {
    /// Creates the symbols for these names.
    pub fn of<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        Self(names.into_iter().map(|name| (name.to_owned(), symbol_of(name))).collect())
    }

    /// The symbol of this service; an unknown one gets a question mark.
    pub(crate) fn symbol(&self, name: &str) -> Symbol {
        let unknown = || Symbol { colour: COLOURS - 1, shape: 0, letters: "?".to_owned() };
        self.0.get(name).cloned().unwrap_or_else(unknown)
    }

    /// Names and symbols, by name.
    #[cfg(test)]
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &Symbol)> {
        self.0.iter().map(|(name, symbol)| (name.as_str(), symbol))
    }
}

/// The name is read like a decimal number, so that names which differ only in a counter get different symbols.
fn symbol_of(name: &str) -> Symbol {
    // The modulus, one less than the number of colour and shape pairs, is a prime, so every letter affects the result.
    let number = name.bytes().fold(0, |number, byte| (number * 10 + usize::from(byte)) % (COLOURS * SHAPES - 1));
    let letters = name.trim_start_matches('$').to_uppercase().chars().take(2).collect();
    Symbol { colour: number / SHAPES, shape: number % SHAPES, letters }
}

/// Draws the shape with its letters, centred on a point.
pub(crate) fn glyph(symbol: &Symbol, x: i32, y: i32) -> Html {
    let around = |offsets: &[(i32, i32)]| {
        let points: Vec<String> = offsets.iter().map(|(dx, dy)| format!("{},{}", x + dx, y + dy)).collect();
        points.join(" ")
    };
    html! {
        g class={ "glyph c" (symbol.colour) } {
            @match symbol.shape {
                0 => circle cx=(x) cy=(y) r="10" {},
                1 => rect x=(x - 9) y=(y - 9) width="18" height="18" rx="2" {},
                2 => polygon points=(around(&[(0, -12), (12, 0), (0, 12), (-12, 0)])) {},
                3 => polygon points=(around(&[(-4, -10), (4, -10), (12, 8), (-12, 8)])) {},
                4 => polygon points=(around(&[(-6, -10), (6, -10), (12, 0), (6, 10), (-6, 10), (-12, 0)])) {},
                _ => polygon points=(around(&[(0, -12), (11, -3), (7, 10), (-7, 10), (-11, -3)])) {},
            }
            text x=(x) y=(y + 4) { (symbol.letters) }
        }
    }
}

/// The shape as a picture of its own, beside a name in a text.
pub(crate) fn mark(symbol: &Symbol) -> Html {
    html! { svg class="mark" width="20" height="20" viewBox="-13 -13 26 26" aria-hidden="true" { (glyph(symbol, 0, 0)) } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_service_changes_no_other() {
        let known = ["accounts", "users", "$bus"];
        let added: Vec<String> = (0..100).map(|number| format!("a{number}")).collect();
        let (before, after) = (Symbols::of(known), Symbols::of(added.iter().map(String::as_str).chain(known)));
        assert_eq!(before.symbol("accounts").letters, "AC");
        for name in known {
            assert_eq!(before.symbol(name), after.symbol(name), "{name}");
        }
    }

    #[test]
    fn no_two_of_two_dozen_look_alike() {
        let names: Vec<String> = (0..24).map(|number| format!("s{number:02}")).collect();
        let symbols = Symbols::of(names.iter().map(String::as_str));
        let pairs: std::collections::BTreeSet<(usize, usize)> =
            symbols.iter().map(|(_, symbol)| (symbol.colour, symbol.shape)).collect();
        assert_eq!(pairs.len(), 24);
    }
}
