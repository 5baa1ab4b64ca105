//! Passes bytes to JavaScript as a `SharedArrayBuffer`, which V8 frees like any buffer, but does not count.
//!
//! V8 counts an ordinary buffer against the limit of its old generation, even while the buffer is young or dead. A
//! light consumer uses up that limit before it has filled the young generation, so each collection is a full one.
//! Uncounted bytes do not hasten any collection, so there is a limit to them here.

use std::ffi::c_void;
use std::ptr;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use napi::bindgen_prelude::{Buffer, ToNapiValue, retain_current_module_for_unload_safety};
use napi::{Result, sys};
use napi_derive::napi;

/// `node_api_create_external_sharedarraybuffer`.
type Create = unsafe extern "C" fn(
    env: sys::napi_env,
    data: *mut c_void,
    length: usize,
    finalize: unsafe extern "C" fn(data: *mut c_void, hint: *mut c_void),
    hint: *mut c_void,
    result: *mut sys::napi_value,
) -> sys::napi_status;

/// The function is experimental, so a runtime may lack it, and the addon must not link to it.
static CREATE: LazyLock<Option<Create>> = LazyLock::new(|| {
    #[cfg(unix)]
    let process = libloading::os::unix::Library::this();
    #[cfg(windows)]
    let process = libloading::os::windows::Library::this().ok()?;
    // SAFETY: `Create` is its signature in `js_native_api.h`.
    let create = *unsafe { process.get::<Create>(c"node_api_create_external_sharedarraybuffer") }.ok()?;
    // The handle of the executable must not be closed.
    process.into_raw();
    // A worker thread frees its buffers after it has closed the addon.
    retain_current_module_for_unload_safety();
    Some(create)
});

/// The bytes of this process's shared buffers that V8 has not freed yet.
static SHARED_BYTES: AtomicUsize = AtomicUsize::new(0);

/// For tests. `skip_typescript` keeps it out of `native.d.ts` and `native.js`.
#[napi(catch_unwind, skip_typescript)]
pub fn shared_bytes() -> u32 {
    u32::try_from(SHARED_BYTES.load(Ordering::Relaxed)).unwrap_or(u32::MAX)
}

/// Becomes a `SharedArrayBuffer` if all of those together then have at most `limit_bytes`, and otherwise a `Buffer`.
pub struct MaybeShared {
    pub bytes: Vec<u8>,
    pub limit_bytes: usize,
}

impl ToNapiValue for MaybeShared {
    unsafe fn to_napi_value(env: sys::napi_env, Self { mut bytes, limit_bytes }: Self) -> Result<sys::napi_value> {
        let length = bytes.len();
        if SHARED_BYTES.load(Ordering::Relaxed) + length <= limit_bytes
            && let Some(create) = *CREATE
        {
            let data = bytes.as_mut_ptr().cast();
            let owner = Box::into_raw(Box::new(bytes));
            let mut buffer = ptr::null_mut();
            SHARED_BYTES.fetch_add(length, Ordering::Relaxed);
            // SAFETY: `owner` keeps the bytes in place, and nothing here touches them until `free` gets it.
            if unsafe { create(env, data, length, free, owner.cast(), &raw mut buffer) } == sys::Status::napi_ok {
                return Ok(buffer);
            }
            // SAFETY: a call that fails, as in a runtime without external buffers, has not taken `owner`.
            bytes = unsafe { reclaim(owner) };
        }
        // SAFETY: `env` is the caller's.
        unsafe { Buffer::to_napi_value(env, bytes.into()) }
    }
}

/// V8 calls it once for each buffer, on any thread.
unsafe extern "C" fn free(_: *mut c_void, owner: *mut c_void) {
    // SAFETY: it is the hint that `create` was given, and JavaScript has no view of the bytes any more.
    drop(unsafe { reclaim(owner.cast()) });
}

/// # Safety
///
/// `owner` is from `Box::into_raw`, and is not used again.
unsafe fn reclaim(owner: *mut Vec<u8>) -> Vec<u8> {
    // SAFETY: the caller promises it.
    let bytes = *unsafe { Box::from_raw(owner) };
    SHARED_BYTES.fetch_sub(bytes.len(), Ordering::Relaxed);
    bytes
}
