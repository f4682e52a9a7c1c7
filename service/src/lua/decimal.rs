//! `decimal`: amounts of money as whole numbers of the smallest unit, which avoids rounding errors.

use mlua::{Error, FromLua, Lua, Table, Value as LuaValue};

/// The most decimal places, far more than any amount has. Padding a text to more than 65,535 characters would panic.
const PLACES_MAX: u32 = 100;

fn fail<T>(message: String) -> mlua::Result<T> {
    Err(Error::RuntimeError(message))
}

/// Creates the `decimal` table.
pub(super) fn table(lua: &Lua) -> mlua::Result<Table> {
    let table = lua.create_table()?;
    table.set(
        "parse",
        lua.create_function(|lua, (text, places): (LuaValue, LuaValue)| {
            let usage = "decimal.parse(text, places)";
            let text: String = argument(lua, usage, 1, "a text", text)?;
            parse(&text, places_of(lua, usage, places)?).or_else(fail)
        })?,
    )?;
    table.set(
        "text",
        lua.create_function(|lua, (units, places): (LuaValue, LuaValue)| {
            let usage = "decimal.text(units, places)";
            Ok(text(argument(lua, usage, 1, "a whole number", units)?, places_of(lua, usage, places)?))
        })?,
    )?;
    table.set(
        "share",
        lua.create_function(|lua, (units, part, of): (LuaValue, LuaValue, LuaValue)| {
            let whole = |index, value| argument(lua, "decimal.share(units, part, of)", index, "a whole number", value);
            share(whole(1, units)?, whole(2, part)?, whole(3, of)?).or_else(fail)
        })?,
    )?;
    Ok(table)
}

/// Converts an argument as Lua does: "12" is a whole number, too.
fn argument<T: FromLua>(lua: &Lua, usage: &str, index: usize, wanted: &str, value: LuaValue) -> mlua::Result<T> {
    let given = match &value {
        LuaValue::Integer(number) => number.to_string(),
        LuaValue::Number(number) => number.to_string(),
        other => other.type_name().to_owned(),
    };
    T::from_lua(value, lua).or_else(|_| fail(format!("argument {index} of {usage} is {wanted}, not {given}")))
}

fn places_of(lua: &Lua, usage: &str, value: LuaValue) -> mlua::Result<u32> {
    let wanted = format!("a whole number from 0 to {PLACES_MAX}");
    let places = argument::<Option<u32>>(lua, usage, 2, &wanted, value)?.unwrap_or(2);
    if places > PLACES_MAX { fail(format!("argument 2 of {usage} is {wanted}, not {places}")) } else { Ok(places) }
}

/// `parse("12.34", 2)` is 1234; more places than asked for are refused and not rounded.
fn parse(text: &str, places: u32) -> Result<i64, String> {
    let refuse =
        || format!("decimal.parse: {text:?} is not an amount with at most {places} places; write for example 12.34");
    let (negative, digits) = match text.strip_prefix('-') {
        Some(digits) => (true, digits),
        None => (false, text),
    };
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let all_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if whole.is_empty() || fraction.len() > places as usize || !all_digits(whole) || !all_digits(fraction) {
        return Err(refuse());
    }
    let units: i128 = format!("{whole}{fraction:0<width$}", width = places as usize).parse().map_err(|_| refuse())?;
    i64::try_from(if negative { -units } else { units }).map_err(|_| refuse())
}

/// `text(1234, 2)` is "12.34".
fn text(units: i64, places: u32) -> String {
    let digits = format!("{:0>width$}", units.unsigned_abs(), width = places as usize + 1);
    let (whole, fraction) = digits.split_at(digits.len() - places as usize);
    let sign = if units < 0 { "-" } else { "" };
    if fraction.is_empty() { format!("{sign}{whole}") } else { format!("{sign}{whole}.{fraction}") }
}

/// `share(units, 10, 100)` is a tenth. Half a unit is rounded to the even neighbour.
fn share(units: i64, part: i64, of: i64) -> Result<i64, String> {
    if of <= 0 {
        return Err(format!("decimal.share: cannot divide by {of}; use a positive number"));
    }
    let (product, of) = (i128::from(units) * i128::from(part), i128::from(of));
    let (quotient, rest) = (product.div_euclid(of), product.rem_euclid(of));
    let round_up = 2 * rest > of || (2 * rest == of && quotient % 2 != 0);
    i64::try_from(quotient + i128::from(round_up))
        .map_err(|_| "decimal.share: the share is too large; divide first".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_come_and_go_without_losing_a_penny() {
        for (amount, units) in [("0", 0), ("12.34", 1234), ("0.05", 5), ("-0.05", -5), ("12", 1200), ("12.3", 1230)] {
            assert_eq!(parse(amount, 2), Ok(units));
            assert_eq!(parse(&text(units, 2), 2), Ok(units));
        }
        assert_eq!((text(7, 0), text(-1234, 2)), ("7".to_owned(), "-12.34".to_owned()));
        for refused in ["", ".5", "1.234", "1,5", "1e3", "--1", "99999999999999999999"] {
            assert!(parse(refused, 2).is_err(), "{refused}");
        }
    }

    #[test]
    fn a_wrong_argument_is_told_with_the_name_of_the_function() {
        let lua = Lua::new();
        lua.globals().set("decimal", table(&lua).unwrap()).unwrap();
        let said = |code: &str| lua.load(code).eval::<LuaValue>().expect_err(code).to_string();
        for (code, words) in [
            ("decimal.parse(nil)", "argument 1 of decimal.parse(text, places) is a text, not nil"),
            ("decimal.text(12.5)", "argument 1 of decimal.text(units, places) is a whole number, not 12.5"),
            ("decimal.share(100, 1)", "argument 3 of decimal.share(units, part, of) is a whole number, not nil"),
            ("decimal.text(5, 400000000)", "places) is a whole number from 0 to 100, not 400000000"),
            ("decimal.parse('5', 400000000)", "places) is a whole number from 0 to 100, not 400000000"),
        ] {
            assert!(said(code).contains(words), "{code} says: {}", said(code));
        }
        let taken = "return decimal.text('12') .. decimal.text(5, 3) .. decimal.parse(12.5)";
        assert_eq!(lua.load(taken).eval::<String>().unwrap(), "0.120.0051250");
    }

    #[test]
    fn the_half_of_a_penny_goes_to_the_even_neighbour() {
        assert_eq!([5, 15, 25, -5, -15].map(|pence| share(pence, 1, 10).unwrap()), [0, 2, 2, 0, -2]);
        assert_eq!(share(10_050, 10, 100), Ok(1005));
        assert!(share(1, 1, 0).is_err());
    }
}
