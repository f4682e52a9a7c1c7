//! Advises the user when a test has passed, but none of its requests were recorded.
//!
//! The advice is for the language of the runner that the test's command names. If a script hides the runner, it is for the
//! languages whose manifests are in the test's directory.

use std::path::Path;

struct Language {
    runners: &'static [&'static str],
    manifests: &'static [&'static str],
    advice: &'static str,
}

const LANGUAGES: [Language; 5] = [
    Language {
        runners: &["cargo", "cargo-nextest"],
        manifests: &["Cargo.toml"],
        advice: "In Rust, tests that call a router without a socket need the crate dacapo-hooks, and one line in their helper: \
                 `.layer(dacapo_hooks::Record)` for axum and tower, or `.wrap(dacapo_hooks::Record)` for actix.",
    },
    Language {
        runners: &["go", "gotestsum", "ginkgo"],
        manifests: &["go.mod"],
        advice: "In Go, tests that call `ServeHTTP` need the file dacapo.go, and one line in their helper that wraps the handler \
                 in `dacapo.Record`.",
    },
    Language {
        runners: &["python", "pytest", "manage.py", "tox", "nox", "uv", "poetry"],
        manifests: &["pyproject.toml", "requirements.txt", "setup.py", "manage.py"],
        advice: "In Python 3.8 and later, the test clients of Django, Starlette, FastAPI, httpx and Flask are recorded, unless a \
                 script replaces PYTHONPATH or drops DACAPO_TEST_EVENTS, or Python runs with -I, -E or -S.",
    },
    Language {
        runners: &["node", "npm", "npx", "pnpm", "yarn", "jest", "vitest", "mocha"],
        manifests: &["package.json"],
        advice: "In Node 16 and later, supertest, Fastify's `inject` and Hono's `app.request` are recorded, unless a script \
                 replaces NODE_OPTIONS.",
    },
    Language {
        runners: &[
            "ruby", "bundle", "rails", "rspec", "php", "phpunit", "pest", "composer", "mvn", "mvnw", "gradle",
            "gradlew", "dotnet",
        ],
        manifests: &["Gemfile", "composer.json", "pom.xml", "build.gradle", "build.gradle.kts"],
        advice: "The test clients of Ruby, PHP, Java and C# that use no socket are not recorded. Run the tests that use one, or \
                 click through the application in a browser and pass the saved HAR file.",
    },
];

const FOR_ALL: &str = "Requests over a socket are recorded in any language: those to a service of the compose file, and those to a \
                       server that the test starts. See docs/guides/test-suites.md";

/// Lines of advice.
pub(super) fn on_nothing_recorded(command: &str, directory: &Path) -> String {
    let words = command.split(|letter: char| letter.is_whitespace() || "\"';&|()".contains(letter));
    let programs: Vec<&str> = words.map(program_name).collect();
    let mut languages: Vec<_> =
        LANGUAGES.iter().filter(|it| it.runners.iter().any(|name| programs.contains(name))).collect();
    if languages.is_empty() {
        languages.extend(LANGUAGES.iter().filter(|it| it.manifests.iter().any(|name| directory.join(name).exists())));
    }
    languages.iter().map(|language| language.advice).chain([FOR_ALL]).collect::<Vec<_>>().join("\n")
}

/// The name of a program without its path and version: `python` for `/usr/bin/python3.12`.
fn program_name(word: &str) -> &str {
    word.rsplit('/').next().unwrap_or(word).trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_runner_counts_before_the_manifest() {
        let of_rust = Path::new(env!("CARGO_MANIFEST_DIR"));
        for (command, language) in [
            ("cd api&&go test ./...", "In Go"),
            (".venv/bin/python3.12 -m unittest", "In Python"),
            ("make test", "In Rust"),
        ] {
            let advice = on_nothing_recorded(command, of_rust);
            assert!(advice.starts_with(language) && advice.lines().count() == 2, "{command}: {advice}");
        }
    }
}
