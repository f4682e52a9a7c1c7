//! Implements `os.time` for a date table.

use dacapo_core::calendar::{self, DAY_SECONDS};
use mlua::{Error, Table};

/// The Gregorian calendar repeats after this many years, which are `CYCLE_DAYS` days.
const CYCLE_YEARS: i64 = 400;
const CYCLE_DAYS: i64 = 146_097;

/// Returns the seconds from 1970 to a date in UTC. As in Lua, the default hour is noon, and month 13 is the next January.
pub(super) fn seconds_of(date: &Table) -> mlua::Result<i64> {
    let field = |name: &str, default: Option<i32>| {
        // An absent field takes its default. One of another type does not.
        let given = date.get::<Option<i32>>(name).map_or(None, |given| given.or(default));
        let wrong = || Error::RuntimeError(format!("os.time: the field {name} of the date is not a whole number"));
        given.map(i64::from).ok_or_else(wrong)
    };
    let months = field("year", None)? * 12 + field("month", None)? - 1;
    let (year, month) = (months.div_euclid(12), months.rem_euclid(12) + 1);
    // Days are numbered from 1970 on, so an earlier year is counted as the same one of a later cycle.
    let cycles = if year < 1970 { (1970 - year) / CYCLE_YEARS + 1 } else { 0 };
    let number = calendar::day_number((year + cycles * CYCLE_YEARS) as u64, month as u64, 1).unwrap_or_default();
    let days = number as i64 - cycles * CYCLE_DAYS + field("day", None)? - 1;
    let day_seconds = field("hour", Some(12))? * 3_600 + field("min", Some(0))? * 60 + field("sec", Some(0))?;
    let seconds = days * DAY_SECONDS as i64 + day_seconds;
    fill(date, seconds)?;
    Ok(seconds)
}

/// Writes the date of a time into a table, each field within its range, as Lua's `os.time` does.
fn fill(date: &Table, seconds: i64) -> mlua::Result<()> {
    let (days, of_day) = (seconds.div_euclid(DAY_SECONDS as i64), seconds.rem_euclid(DAY_SECONDS as i64));
    let in_cycle = days.rem_euclid(CYCLE_DAYS) as u64;
    let (year, month, day) = calendar::date(in_cycle);
    date.set("year", year as i64 + days.div_euclid(CYCLE_DAYS) * CYCLE_YEARS)?;
    date.set("month", month)?;
    date.set("day", day)?;
    date.set("hour", of_day / 3_600)?;
    date.set("min", of_day / 60 % 60)?;
    date.set("sec", of_day % 60)?;
    date.set("yday", in_cycle - calendar::day_number(year, 1, 1).unwrap_or_default() + 1)?;
    // 1970 began on a Thursday, and Sunday is 1.
    date.set("wday", (days + 4).rem_euclid(7) + 1)?;
    date.set("isdst", false)
}
