//! A JavaScript function that any thread may call.

use std::sync::Arc;

use napi::bindgen_prelude::{Function, JsValuesTupleIntoVec};
use napi::threadsafe_function::{ThreadsafeFunction, ThreadsafeFunctionCallMode};
use napi::{Result, Status};

/// It does not keep the process alive.
#[derive(Clone)]
pub struct Callback<T: JsValuesTupleIntoVec + 'static>(Arc<ThreadsafeFunction<T, (), T, Status, false, true>>);

impl<T: JsValuesTupleIntoVec + 'static> Callback<T> {
    pub fn new(function: &Function<'_, T, ()>) -> Result<Self> {
        Ok(Self(Arc::new(function.build_threadsafe_function::<T>().weak::<true>().build()?)))
    }

    /// Queues the call, and does not wait for it.
    pub fn call(&self, argument: T) {
        self.0.call(argument, ThreadsafeFunctionCallMode::NonBlocking);
    }
}
