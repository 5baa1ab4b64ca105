//! The N-API addon: conversion between JavaScript and the crates below, no decisions.

mod backup;
mod backup_topic;
mod channels;
mod clock;
mod codec;
mod completions;
mod directory;
mod drain;
mod failure;
mod guard;
mod inflate;
mod logging;
mod migration;
mod offline;
mod pulls;
mod reader;
mod recovery;
mod running_time;
mod sends;
mod server;
mod store;
mod store_inspect;
mod store_put;
mod store_topics;
mod submission;
mod threads;
