//! Integration tests, linked as one binary.

mod golden;
mod hostile;
mod json;
