//! The simulator from outside. One program: each one more would link, and compile the engines, again.

mod calls;
mod cluster;
mod determinism;
mod disk;
mod event;
mod faults;
mod full_stack;
mod guarded;
mod lua;
mod operations;
mod outages;
mod parallel;
mod providers;
mod releases;
mod restore;
mod shrink;
mod simulation;
mod stories;
mod support;
mod surgery;
mod suspects;
mod timers;
mod typed;
mod verdicts;
mod waits;
