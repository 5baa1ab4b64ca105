//! The scheduling priority of threads.

/// Lets other threads and processes run before the calling thread, which still gets every idle core and about a tenth of a busy one.
/// Elsewhere than on Linux it does nothing, as the call would lower the whole process.
pub fn lower_thread_priority() {
    #[cfg(target_os = "linux")]
    // SAFETY: no memory is passed. A sandbox may refuse, which costs only latency.
    unsafe {
        libc::nice(10);
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    fn niceness() -> i32 {
        // SAFETY: no memory is passed.
        unsafe { libc::nice(0) }
    }

    #[test]
    fn only_the_calling_thread_is_lowered() {
        let before = niceness();
        let lowered = std::thread::spawn(|| {
            super::lower_thread_priority();
            niceness()
        });
        assert_eq!((lowered.join().unwrap(), niceness()), ((before + 10).min(19), before));
    }
}
