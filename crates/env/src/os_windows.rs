//! The file system calls of Windows that the standard library lacks: those for sparse files.

use std::fs;
use std::io;
use std::os::windows::io::AsRawHandle;
use std::ptr;

use windows_sys::Win32::Foundation::{
    ERROR_CALL_NOT_IMPLEMENTED, ERROR_INVALID_FUNCTION, ERROR_INVALID_PARAMETER, ERROR_MORE_DATA, ERROR_NOT_SUPPORTED,
};
use windows_sys::Win32::System::IO::DeviceIoControl;
use windows_sys::Win32::System::Ioctl::{
    FILE_ALLOCATED_RANGE_BUFFER, FILE_SET_SPARSE_BUFFER, FILE_ZERO_DATA_INFORMATION, FSCTL_QUERY_ALLOCATED_RANGES,
    FSCTL_SET_SPARSE, FSCTL_SET_ZERO_DATA,
};

/// NTFS allocates the whole length of a file that is not marked. False where the file system has no sparse files, as
/// FAT and exFAT.
pub(crate) fn mark_sparse(file: &fs::File) -> io::Result<bool> {
    Ok(control(file, FSCTL_SET_SPARSE, &FILE_SET_SPARSE_BUFFER { SetSparse: 1 }, None)?.is_some())
}

/// False where the file system has no holes.
pub(crate) fn punch_hole(file: &fs::File, offset: u64, len: u64) -> io::Result<bool> {
    let end = offset.saturating_add(len).min(file.metadata()?.len());
    if offset >= end {
        return Ok(true);
    }
    let range = FILE_ZERO_DATA_INFORMATION { FileOffset: signed(offset)?, BeyondFinalZero: signed(end)? };
    // A file that was copied, or created by Apache's broker, is not marked yet.
    Ok(mark_sparse(file)? && control(file, FSCTL_SET_ZERO_DATA, &range, None)?.is_some())
}

/// Whether there is data at or after `offset`.
pub(crate) fn may_have_data(file: &fs::File, offset: u64) -> io::Result<bool> {
    if reports_data(file, offset)? {
        return Ok(true);
    }
    // Pages that are only in memory may have no space yet, and a killed process leaves such pages.
    match file.sync_data() {
        Ok(()) => reports_data(file, offset),
        // A handle for reading cannot flush.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(true),
        Err(error) => Err(error),
    }
}

fn reports_data(file: &fs::File, offset: u64) -> io::Result<bool> {
    let Some(len) = file.metadata()?.len().checked_sub(offset).filter(|len| *len > 0) else { return Ok(false) };
    let range = FILE_ALLOCATED_RANGE_BUFFER { FileOffset: signed(offset)?, Length: signed(len)? };
    let mut first = FILE_ALLOCATED_RANGE_BUFFER::default();
    Ok(control(file, FSCTL_QUERY_ALLOCATED_RANGES, &range, Some(&mut first))? != Some(0))
}

fn signed(bytes: u64) -> io::Result<i64> {
    bytes.try_into().map_err(io::Error::other)
}

/// Returns the bytes of output; `None` where the file system does not know the request.
fn control<T>(
    file: &fs::File,
    code: u32,
    input: &T,
    output: Option<&mut FILE_ALLOCATED_RANGE_BUFFER>,
) -> io::Result<Option<u32>> {
    let (output, output_bytes) =
        output.map_or((ptr::null_mut(), 0), |output| (ptr::from_mut(output), size_of_val(output) as u32));
    let (input, input_bytes, mut returned) = (ptr::from_ref(input), size_of::<T>() as u32, 0);
    // SAFETY: the handle is open and synchronous, so the call is done with the buffers when it returns. They are as long as
    // it is told.
    let is_done = unsafe {
        let handle = file.as_raw_handle();
        DeviceIoControl(
            handle,
            code,
            input.cast(),
            input_bytes,
            output.cast(),
            output_bytes,
            &raw mut returned,
            ptr::null_mut(),
        )
    };
    if is_done != 0 {
        return Ok(Some(returned));
    }
    let error = io::Error::last_os_error();
    match error.raw_os_error().map(i32::cast_unsigned) {
        Some(ERROR_MORE_DATA) => Ok(Some(output_bytes)),
        Some(ERROR_INVALID_FUNCTION | ERROR_NOT_SUPPORTED | ERROR_INVALID_PARAMETER | ERROR_CALL_NOT_IMPLEMENTED) => {
            Ok(None)
        }
        _ => Err(error),
    }
}
