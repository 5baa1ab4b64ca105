//! Keeps panics from unwinding into Node.js, which would abort the process.
//!
//! Every exported function has `catch_unwind`, every promise comes from [`promise`] or [`promise_on`], every other
//! function from [`bound`], and every class has [`guard_finalizer`]. `__test__/unit/addon-guards.test.ts` checks that.

use napi::bindgen_prelude::{AsyncTask, Function, FunctionCallContext, JsValuesTupleIntoVec, Object, ToNapiValue};
use napi::{Env, Error, Result, Task};
use rocketmq_env::panics::{catch, injection_point};

/// A promise that a panic of its task rejects.
pub type Promised<T> = AsyncTask<Guarded<T>>;

/// Runs `task` on the thread pool.
pub fn promise<T: Task>(task: T) -> Promised<T> {
    AsyncTask::new(Guarded(Some(task)))
}

/// As [`promise`], on a thread that `spawn` chooses.
pub fn promise_on<T: Task + 'static>(
    env: &Env,
    task: T,
    spawn: impl FnOnce(Box<dyn FnOnce() + Send>) -> Result<()>,
) -> Result<Object<'_>> {
    let (deferred, promise) = env.create_deferred()?;
    let (unstarted, mut task) = (deferred.clone(), Guarded(Some(task)));
    let spawned = spawn(Box::new(move || {
        let output = task.compute();
        deferred.resolve(move |env| task.resolve(env, output?));
    }));
    // Throwing would leave the promise pending, which keeps the process alive.
    if let Err(error) = spawned {
        unstarted.reject(error);
    }
    Ok(promise)
}

/// A function that keeps `state`. A call takes half a microsecond less than that of a method, for which napi checks the
/// object's type and registers a borrow. napi catches its panics.
pub fn bound<'env, State: 'static, Args: JsValuesTupleIntoVec, Return: ToNapiValue>(
    env: &'env Env,
    name: &str,
    state: State,
    call: impl Fn(&State, FunctionCallContext<'_>) -> Result<Return> + 'static,
) -> Result<Function<'env, Args, Return>> {
    let state = Guarded(Some(state));
    env.create_function_from_closure(name, move |context| {
        call(state.0.as_ref().ok_or_else(|| Error::from_reason("the function was dropped"))?, context)
    })
}

/// `None` only while it is dropped.
pub struct Guarded<T>(Option<T>);

impl<T> Guarded<T> {
    fn step<R>(&mut self, name: &str, step: impl FnOnce(&mut T) -> Result<R>) -> Result<R> {
        let task = self.0.as_mut().ok_or_else(|| Error::from_reason("the task was dropped"))?;
        let outcome = catch(|| {
            injection_point(name);
            step(task)
        });
        outcome.map_err(Error::from_reason)?
    }
}

impl<T: Task> Task for Guarded<T> {
    type Output = T::Output;
    type JsValue = T::JsValue;

    fn compute(&mut self) -> Result<T::Output> {
        self.step("compute", T::compute)
    }

    fn resolve(&mut self, env: Env, output: T::Output) -> Result<T::JsValue> {
        self.step("resolve", |task| task.resolve(env, output))
    }
}

impl<T> Drop for Guarded<T> {
    fn drop(&mut self) {
        discard(self.0.take());
    }
}

/// Drops a value for which no caller waits. A panic is only printed: throwing it would be an uncaught exception.
pub fn discard<T>(value: T) {
    let _printed = catch(|| {
        injection_point("drop");
        drop(value);
    });
}

/// The finalizer of a class with `custom_finalize`.
macro_rules! guard_finalizer {
    ($class:ty) => {
        impl napi::bindgen_prelude::ObjectFinalize for $class {
            fn finalize(self, _: napi::Env) -> napi::Result<()> {
                $crate::guard::discard(self);
                Ok(())
            }
        }
    };
}
pub(crate) use guard_finalizer;

#[cfg(debug_assertions)]
mod injection {
    use napi_derive::napi;

    /// For tests. `skip_typescript` keeps it out of `native.d.ts` and `native.js`.
    #[napi(catch_unwind, skip_typescript)]
    pub fn inject_panic(place: String) {
        rocketmq_env::panics::inject(place);
    }
}
