//! The bank in Lua: the scripts of `bank/lua`, with the same customers and properties as the services in Rust.
//!
//! Three of them do the same as the services in Rust, which a differential test checks. The fourth, `nectar`, exists in
//! Lua only; it declares a source of money, since the bank pays cashback for points.

mod with_lines;

use std::{
    collections::BTreeSet,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
};

use dacapo_core::{Event, EventType, Key, ServiceName};
use dacapo_properties::{
    Operation, Property, Scenario, ServiceSpec, handlers,
    scenario::{Draw, DrawnWorkload},
};
use dacapo_service::{
    InstanceConfig, Machine, Service as _,
    lua::{LuaLimits, LuaMachine, LuaService, LuaSettings, Script, ScriptError, SentFrom},
};

use self::with_lines::WithLines;
use crate::{Bank, accounts, properties, transactions, users};

/// The name of the service that counts points.
pub const NECTAR: &str = "nectar";

/// The prefix of the name of a scenario whose scripts are in a folder: `bank-lua:FOLDER`.
pub const PREFIX: &str = "bank-lua:";

const CHECK: &str = include_str!("../lua/lib/check.lua");
const ACCOUNTS: &str = include_str!("../lua/accounts.lua");
const USERS: &str = include_str!("../lua/users.lua");
const TRANSACTIONS: &str = include_str!("../lua/transactions.lua");
const POINTS: &str = include_str!("../lua/nectar.lua");
const INVARIANTS: &str = include_str!("../invariants.lua");

/// Instances of each service in a standard run.
const INSTANCES: [(&str, usize); 4] = [(accounts::NAME, 3), (users::NAME, 2), (transactions::NAME, 2), (NECTAR, 2)];

/// The bank in Lua.
#[derive(Debug, Clone)]
pub struct LuaBank {
    name: &'static str,
    /// For each service: its name, its number of instances, and its script.
    scripts: Vec<(&'static str, usize, Script)>,
    settings: LuaSettings,
}

impl LuaBank {
    fn new(name: &'static str, scripts: Vec<(&'static str, usize, Script)>) -> Self {
        // With `compares`, every call of a script is made twice and compared with its rebuild handler.
        let settings = LuaSettings { limits: LuaLimits::default(), compares: true, sent_from: SentFrom::default() };
        Self { name, scripts, settings }
    }

    fn has_nectar(&self) -> bool {
        self.scripts.iter().any(|(service, ..)| *service == NECTAR)
    }
}

/// The bank in Lua, with points.
pub fn bank() -> LuaBank {
    LuaBank::new("bank-lua", builtin_scripts(&INSTANCES))
}

/// The bank in Lua with only the three services that also exist in Rust.
pub fn bank_without_nectar() -> LuaBank {
    LuaBank::new("bank-lua-without-nectar", builtin_scripts(&INSTANCES[..3]))
}

/// The bank with the scripts of a folder in place of ours: `accounts.lua`, `users.lua`, `transactions.lua` and, if it
/// is there, `nectar.lua`. The customers and the properties are the same, so that whoever changes a script sees what it
/// breaks.
pub fn bank_in(folder: &Path) -> Result<LuaBank, ScriptError> {
    let mut scripts = Vec::new();
    for (service, instances) in INSTANCES {
        let file = folder.join(format!("{service}.lua"));
        if service == NECTAR && !file.exists() {
            continue;
        }
        let script = Script::read(&file)?;
        let loaded = LuaService::load(&script, &LuaSettings::default())?;
        if loaded.name().as_str() != service {
            let (file, name) = (script.file(), loaded.name());
            return Err(ScriptError::Broken(format!("{file} registers as {name}, and the bank asks {service}")));
        }
        scripts.push((service, instances, script));
    }
    Ok(LuaBank::new(intern(&format!("{PREFIX}{}", folder.display())), scripts))
}

fn builtin_scripts(services: &[(&'static str, usize)]) -> Vec<(&'static str, usize, Script)> {
    let script = |service| script(service).expect("the bank has this script");
    services.iter().map(|(service, instances)| (*service, *instances, script(service))).collect()
}

/// Leaks each distinct name once, since a scenario's name must be `'static`. A process sees few of them.
fn intern(name: &str) -> &'static str {
    static NAMES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = names.get(name) {
        return known;
    }
    let name: &'static str = Box::leak(name.to_owned().into_boxed_str());
    names.insert(name);
    name
}

/// The script of a service.
pub fn script(service: &str) -> Option<Script> {
    let (file, text) = match service {
        accounts::NAME => ("accounts.lua", ACCOUNTS),
        users::NAME => ("users.lua", USERS),
        transactions::NAME => ("transactions.lua", TRANSACTIONS),
        NECTAR => ("nectar.lua", POINTS),
        _ => return None,
    };
    Some(Script::of(file, text).with_module("lib.check", CHECK))
}

/// The workflow and the invariants by which a real log of the bank is judged.
pub fn invariants() -> Script {
    Script::of("bank/invariants.lua", INVARIANTS)
}

impl Scenario for LuaBank {
    fn name(&self) -> &'static str {
        self.name
    }

    fn describe(&self) -> &'static str {
        "the bank with its services in Lua, and points for those who pay"
    }

    fn services(&self) -> Vec<ServiceSpec> {
        let spec = |(service, instances, script): &(&'static str, usize, Script)| {
            let (script, settings) = (script.clone(), self.settings.clone());
            let make = move |config: InstanceConfig| -> Box<dyn Machine> {
                let service = LuaService::load(&script, &settings).expect("a script that was loaded once loads again");
                Box::new(LuaMachine::new(service, config))
            };
            ServiceSpec { name: ServiceName::of(*service), instances: *instances, make: Arc::new(make) }
        };
        self.scripts.iter().map(spec).collect()
    }

    fn workload(
        &self,
        draw: &mut dyn Draw,
        customers: u32,
        operations: usize,
        duration_us: u64,
    ) -> Result<DrawnWorkload, String> {
        Bank.workload(draw, customers, operations, duration_us)
    }

    fn inspections(&self, operations: &[Operation], first_id: u64) -> Result<Vec<Operation>, String> {
        Bank.inspections(operations, first_id)
    }

    fn may_be_skipped(&self) -> Vec<(ServiceName, EventType)> {
        Bank.may_be_skipped()
    }

    fn personal_fields(&self) -> Vec<dacapo_core::personal::Rule> {
        Bank.personal_fields()
    }

    fn event_words(&self, event: &Event, together: &[&Event]) -> Option<String> {
        Bank.event_words(event, together)
    }

    fn state_words(&self, key: &Key, events: &[&Event]) -> Option<String> {
        Bank.state_words(key, events)
    }

    fn properties(&self) -> Vec<Box<dyn Property>> {
        // Forget from which lines of the scripts the previous run sent its events.
        self.settings.sent_from.clear();
        let mut all = handlers::properties();
        for property in Bank.properties() {
            let is_conserved = property.name() == properties::MoneyIsConserved::default().name();
            // Cashback for points is a further source of money, which that property must know.
            let inner: Box<dyn Property> = if self.has_nectar() && is_conserved {
                Box::new(properties::MoneyIsConserved::with_cashback())
            } else {
                property
            };
            all.push(Box::new(WithLines { inner, sent_from: self.settings.sent_from.clone() }));
        }
        all
    }
}
