//! Implements `os.time` for a date table.

use chrono::{DateTime, Datelike as _, NaiveDate, NaiveTime, TimeDelta, Timelike as _, Utc};
use mlua::{Error, Table};

/// Returns the seconds from 1970 to a date in UTC. As in Lua, the default hour is noon, and month 13 is the next January.
pub(super) fn seconds_of(date: &Table) -> mlua::Result<i64> {
    let field = |name: &str, default: Option<i32>| {
        // An absent field takes its default. One of another type does not.
        let given = date.get::<Option<i32>>(name).map_or(None, |given| given.or(default));
        let wrong = || Error::RuntimeError(format!("os.time: the field {name} of the date is not a whole number"));
        given.map(i64::from).ok_or_else(wrong)
    };
    let months = field("year", None)? * 12 + field("month", None)? - 1;
    let days = field("day", None)? - 1;
    let seconds = field("hour", Some(12))? * 3_600 + field("min", Some(0))? * 60 + field("sec", Some(0))?;
    let time = start_of_month(months)
        .and_then(|start| start.checked_add_signed(TimeDelta::days(days) + TimeDelta::seconds(seconds)))
        .ok_or_else(|| Error::runtime("os.time: the date is over 260,000 years away; check its fields"))?;
    fill(date, time)?;
    Ok(time.timestamp())
}

/// The start of a month, which is counted from January of the year 0.
fn start_of_month(months: i64) -> Option<DateTime<Utc>> {
    let day = NaiveDate::from_ymd_opt(months.div_euclid(12).try_into().ok()?, months.rem_euclid(12) as u32 + 1, 1)?;
    Some(day.and_time(NaiveTime::MIN).and_utc())
}

/// Writes the date of a time into a table, each field within its range, as Lua's `os.time` does.
fn fill(date: &Table, time: DateTime<Utc>) -> mlua::Result<()> {
    date.set("year", time.year())?;
    date.set("month", time.month())?;
    date.set("day", time.day())?;
    date.set("hour", time.hour())?;
    date.set("min", time.minute())?;
    date.set("sec", time.second())?;
    date.set("yday", time.ordinal())?;
    date.set("wday", time.weekday().number_from_sunday())?;
    date.set("isdst", false)
}

#[cfg(test)]
mod tests {
    use mlua::Lua;

    use super::*;

    #[test]
    fn fields_beyond_their_range_are_carried_and_a_date_beyond_the_calendar_is_refused() {
        let lua = Lua::new();
        let table = |year: i32, month: i32, day: i32| {
            lua.create_table_from([("year", year), ("month", month), ("day", day)]).unwrap()
        };
        let date = table(1900, 15, 0);
        assert_eq!(seconds_of(&date).unwrap(), -2_172_398_400);
        let fields = ["year", "month", "day", "hour", "yday", "wday"].map(|name| date.get::<i32>(name).unwrap());
        assert_eq!(fields, [1901, 2, 28, 12, 59, 5]);
        for far in [i32::MIN, i32::MAX] {
            for date in [table(far, 1, 1), table(2026, far, 1), table(2026, 1, far), table(far, far, far)] {
                assert!(seconds_of(&date).unwrap_err().to_string().contains("years away"));
            }
        }
    }
}
