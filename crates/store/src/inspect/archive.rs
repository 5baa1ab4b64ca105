//! Checks the archive of a stopped store, and restores its manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use rocketmq_env::{Fs, OpenMode};

use super::fault::Fault;
use crate::StoreError;
use crate::archive::{Folder, Listed, Name, Object, intact_record};
use crate::directory::io_at;

const CHUNK_ENTRIES: usize = 1024;

/// Checks every manifest, and every byte and record of the objects that they list. Returns the number of intact records.
pub(super) fn verify_archive(fs: &Arc<dyn Fs>, root: &Path, mut report: impl FnMut(Fault)) -> Result<u64, StoreError> {
    let folder = Folder::of(fs, root);
    let (listing, mut records) = (folder.list()?, 0);
    let mut fault = |file: &Path, offset, what: String| report(Fault { file: file.to_owned(), offset, what });
    for log_file in listing.manifests() {
        let Some(objects) = folder.manifest(log_file)? else {
            let what = "the manifest is damaged; `store rebuild` restores it";
            fault(&folder.path(Name::Manifest { log_file }), 0, what.to_owned());
            continue;
        };
        for Listed { number, description } in objects {
            let name = Name::Object { log_file, number };
            let path = folder.path(name);
            if !listing.names.contains(&name) {
                fault(&path, 0, format!("the file is missing, with archived messages of topic {}", description.topic));
                continue;
            }
            if folder.description(name)?.as_ref() != Some(&description) {
                fault(&path, description.bytes, "the description at its end is damaged".to_owned());
            }
            let file = fs.open(&path, OpenMode::Read).map_err(io_at("open", &path))?;
            let object = Object { number, description, path, file };
            records += verify_object(&object, |offset, what| fault(&object.path, offset, what))?;
        }
    }
    Ok(records)
}

fn verify_object(object: &Object, mut fault: impl FnMut(u64, String)) -> Result<u64, StoreError> {
    let (description, mut bytes, mut intact, mut has_faults) = (&object.description, Vec::new(), 0, false);
    for run in &description.runs {
        for first in (run.first_offset..run.end_offset()).step_by(CHUNK_ENTRIES) {
            for (offset, entry) in (first..).zip(object.entries(run, first, CHUNK_ENTRIES)?) {
                let is_plausible = object.holds(run, &entry);
                if is_plausible {
                    object.read(entry.position, entry.size as usize, &mut bytes)?;
                }
                if is_plausible && intact_record(&entry, &bytes).is_some() {
                    intact += 1;
                } else {
                    has_faults = true;
                    let what = format!("message {offset} of {}/{} is damaged", description.topic, run.queue_id);
                    fault(if is_plausible { entry.position } else { run.entries_at }, what);
                }
            }
        }
    }
    if !has_faults && !object.has_its_crc()? {
        fault(0, format!("its index is damaged, so reads may miss messages of topic {}", description.topic));
    }
    Ok(intact)
}

/// Writes each damaged manifest again, and each missing one of a deleted log file, from the descriptions in its objects.
pub(super) fn restore_manifests(fs: &Arc<dyn Fs>, root: &Path, log_start: i64) -> Result<(), StoreError> {
    let folder = Folder::of(fs, root);
    let listing = folder.list()?;
    let deleted = listing.names.iter().filter_map(|name| match *name {
        Name::Object { log_file, .. } if log_file < log_start => Some(log_file),
        _ => None,
    });
    for log_file in deleted.chain(listing.manifests()).collect::<BTreeSet<_>>() {
        if listing.names.contains(&Name::Manifest { log_file }) && folder.manifest(log_file)?.is_some() {
            continue;
        }
        // Of two objects of a topic, the later one has replaced the other.
        let mut by_topic = BTreeMap::new();
        for name in
            listing.names.range(Name::Object { log_file, number: 0 }..=Name::Object { log_file, number: u64::MAX })
        {
            if let (Name::Object { number, .. }, Some(description)) = (*name, folder.description(*name)?) {
                by_topic.insert(description.topic.clone(), (number, description));
            }
        }
        let listed = by_topic.values().map(|(number, description)| Listed { number: *number, description });
        folder.write_manifest(log_file, &listed.collect::<Vec<_>>())?;
        folder.sync()?;
    }
    Ok(())
}
