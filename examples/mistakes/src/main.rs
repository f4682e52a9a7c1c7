//! Looks for each mistake in three campaigns, tries its twin, and prints a line of a Markdown table.

#![expect(clippy::print_stdout, clippy::print_stderr, reason = "it prints a table and reports")]

use std::{collections::BTreeSet, error::Error, fs, process::ExitCode, time::Duration};

use dacapo_example_mistakes::{MISTAKES, Mistake};
use dacapo_programs::{Which, prelude::*};

const USAGE: &str = "usage: mistakes [--seeds N] [--save] [NAME…]; each twin runs N seeds; --save makes the plans anew instead of the table";

const CAMPAIGNS: u64 = 3;

/// Of a campaign, and by default of a twin.
const SEEDS: u64 = 100;

const SHRINK_WITHIN: Duration = Duration::from_secs(60);

fn main() -> ExitCode {
    let (flags, mut names): (Vec<String>, Vec<String>) = std::env::args().skip(1).partition(|word| word == "--save");
    let mut twin_seeds = SEEDS as usize;
    if let Some(at) = names.iter().position(|word| word == "--seeds") {
        let Some(count @ 1..) = names.get(at + 1).and_then(|count| count.parse::<usize>().ok()) else {
            eprintln!("--seeds needs a number above 0\n{USAGE}");
            return ExitCode::from(2);
        };
        twin_seeds = count;
        names.drain(at..at + 2);
    }
    if let Some(name) = names.iter().find(|name| MISTAKES.iter().all(|mistake| mistake.name() != *name)) {
        let known: Vec<_> = MISTAKES.iter().map(Mistake::name).collect();
        eprintln!("there is no mistake {name}; name one of these: {}\n{USAGE}", known.join(", "));
        return ExitCode::from(2);
    }
    if flags.is_empty() {
        println!("| program | its mistake | seeds to find it: median | most | caught by |\n|---|---|--:|--:|---|");
    }
    let mut code = ExitCode::SUCCESS;
    for mistake in MISTAKES.iter().filter(|it| names.is_empty() || names.iter().any(|name| name == it.name())) {
        if let Err(error) = if flags.is_empty() { measure(mistake, twin_seeds) } else { save(mistake) } {
            eprintln!("{}: {error}\n", mistake.file);
            code = ExitCode::FAILURE;
        }
    }
    code
}

fn measure(mistake: &Mistake, twin_seeds: usize) -> Result<(), Box<dyn Error>> {
    let (simulation, mut needed, mut properties) = (mistake.simulation(true)?, Vec::new(), BTreeSet::new());
    for campaign in 0..CAMPAIGNS {
        let failure = find(&simulation, campaign)?;
        needed.push(failure.seed - campaign * SEEDS);
        properties.insert(format!("`{}`", failure.property));
    }
    mistake.simulation(false)?.try_check(seeds(twin_seeds)).map_err(|error| format!("its twin fails:\n{error}"))?;
    needed.sort_unstable();
    let (file, properties) = (mistake.file, Vec::from_iter(properties).join(", "));
    println!(
        "| [{file}](programs/{file}) | {} | {} | {} | {properties} |",
        mistake.description()?,
        needed[needed.len() / 2],
        needed[needed.len() - 1]
    );
    Ok(())
}

fn save(mistake: &Mistake) -> Result<(), Box<dyn Error>> {
    let failure = find(&mistake.simulation(true)?.shrink_within(SHRINK_WITHIN), 0)?;
    println!("{}\n{failure}\n", mistake.file);
    Ok(fs::write(mistake.plan(), failure.plan.to_json() + "\n")?)
}

fn find(simulation: &Simulation, campaign: u64) -> Result<dacapo_programs::Failure, Box<dyn Error>> {
    let seeds = (1..=SEEDS).map(|seed| campaign * SEEDS + seed).collect();
    match simulation.try_check(Which::Seeds(seeds)) {
        Ok(_) => Err(format!("campaign {} has not found it in {SEEDS} seeds", campaign + 1).into()),
        Err(error) => error.broken().cloned().ok_or_else(|| error.into()),
    }
}
