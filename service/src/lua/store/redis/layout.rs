//! The Redis keys under which a state is stored. Its parts are read and written in pages, so that no call takes long.

use std::collections::BTreeMap;

use dacapo_core::Position;
use redis::{Commands as _, FromRedisValue, Pipeline, RedisResult};

use super::{
    connection::Connection,
    image::{Image, Part, Seal},
};

/// The most keys in one call.
const PAGE: usize = 1_000;

/// The keys of one instance.
pub(super) struct Layout {
    prefix: String,
}

impl Layout {
    pub(super) fn new(service: &str, instance: &str) -> Self {
        Self { prefix: format!("dacapo:{service}:{instance}") }
    }

    /// Reads the saved state, if this code has written it, and the seal that was written last.
    pub(super) fn read(&self, connection: &mut Connection, code: u32) -> RedisResult<Option<(Image, Option<Seal>)>> {
        let mut about: BTreeMap<String, String> = connection.hgetall(self.about_key())?;
        if about.get("code") != Some(&code.to_string()) {
            return Ok(None);
        }
        let mut image = Image::empty(code);
        image.position = Position(about.get("position").and_then(|text| text.parse().ok()).unwrap_or_default());
        image.checkpoint = about.remove("checkpoint");
        for page in self.scan::<String>(connection, "SSCAN", Part::Values)?.chunks(PAGE) {
            let texts: Vec<Option<Vec<u8>>> = redis::cmd("MGET").arg(self.value_keys(page)).query(connection)?;
            for (key, text) in page.iter().zip(texts) {
                image.put(Part::Values, key, text.and_then(|text| String::from_utf8(text).ok()));
            }
        }
        for part in [Part::Foreign, Part::Linked] {
            for key in self.scan::<String>(connection, "SSCAN", part)? {
                image.put(part, &key, Some(String::new()));
            }
        }
        image.has_marks = about.get("all_marks") == Some(&image.hash_of_marks());
        for part in [Part::Versions, Part::Live] {
            for (key, text) in self.scan::<(String, String)>(connection, "HSCAN", part)? {
                image.put(part, &key, Some(text));
            }
        }
        Ok(Some((image, about.get("seal").and_then(|text| serde_json::from_str(text).ok()))))
    }

    /// Replaces the saved state. If that ends halfway, the seal does not match, but what only listeners write is complete.
    pub(super) fn write(&self, connection: &mut Connection, image: &Image) -> RedisResult<()> {
        let mut first = redis::pipe();
        first.unlink(self.part_key(Part::Live)).ignore();
        for (key, text) in image.texts(Part::Live) {
            self.put(&mut first, Part::Live, key, Some(text));
        }
        self.commit(connection, first, image)?;
        for page in self.scan::<String>(connection, "SSCAN", Part::Values)?.chunks(PAGE) {
            let _: () = connection.unlink(self.value_keys(page))?;
        }
        for part in Part::FOLDED {
            let _: () = connection.unlink(self.part_key(part))?;
            for page in image.texts(part).iter().collect::<Vec<_>>().chunks(PAGE) {
                let mut commands = redis::pipe();
                for (key, text) in page {
                    self.put(&mut commands, part, key, Some(text));
                }
                commands.exec(connection)?;
            }
        }
        Ok(())
    }

    /// Adds the commands that set or remove an entry.
    pub(super) fn put(&self, commands: &mut Pipeline, part: Part, key: &str, text: Option<&str>) {
        let name = self.part_key(part);
        match (part, text) {
            (Part::Values, Some(text)) => commands.sadd(name, key).ignore().set(self.value_key(key), text),
            (Part::Values, None) => commands.del(self.value_key(key)).ignore().srem(name, key),
            (Part::Foreign | Part::Linked, Some(_)) => commands.sadd(name, key),
            (Part::Foreign | Part::Linked, None) => commands.srem(name, key),
            (Part::Versions | Part::Live, Some(text)) => commands.hset(name, key, text),
            (Part::Versions | Part::Live, None) => commands.hdel(name, key),
        }
        .ignore();
    }

    /// Executes the commands in one transaction with the seal of the image. Returns the seal that was there before.
    pub(super) fn commit(
        &self,
        connection: &mut Connection,
        mut commands: Pipeline,
        image: &Image,
    ) -> RedisResult<Option<Seal>> {
        let mut fields = vec![
            ("code", image.code.to_string()),
            ("position", image.position.to_string()),
            ("seal", serde_json::json!(image.seal()).to_string()),
        ];
        fields.extend(image.checkpoint.clone().map(|text| ("checkpoint", text)));
        fields.extend(image.has_marks.then(|| ("all_marks", image.hash_of_marks())));
        let about = self.about_key();
        commands.atomic().hget(&about, "seal").del(&about).ignore().hset_multiple(&about, &fields).ignore();
        // The only reply that is not ignored is that of `HGET`.
        let (previous,): (Option<String>,) = commands.query(connection)?;
        Ok(previous.and_then(|text| serde_json::from_str(&text).ok()))
    }

    fn scan<T: FromRedisValue>(&self, connection: &mut Connection, command: &str, part: Part) -> RedisResult<Vec<T>> {
        let (mut cursor, mut all) = (0, Vec::new());
        loop {
            let (next, page): (u64, Vec<T>) =
                redis::cmd(command).arg(self.part_key(part)).arg(cursor).arg("COUNT").arg(PAGE).query(connection)?;
            all.extend(page);
            if next == 0 {
                return Ok(all);
            }
            cursor = next;
        }
    }

    fn about_key(&self) -> String {
        format!("{}:about", self.prefix)
    }

    fn part_key(&self, part: Part) -> String {
        let name = match part {
            Part::Values => "keys",
            Part::Foreign => "gathered",
            Part::Versions => "versions",
            Part::Live => "live",
            Part::Linked => "linked",
        };
        format!("{}:{name}", self.prefix)
    }

    fn value_key(&self, key: &str) -> String {
        format!("{}:state:{key}", self.prefix)
    }

    fn value_keys(&self, keys: &[String]) -> Vec<String> {
        keys.iter().map(|key| self.value_key(key)).collect()
    }
}
