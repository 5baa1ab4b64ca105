//! The name of each topic's directory under `consumequeue`.
//!
//! As in Apache's store it is the topic itself, unless the file system cannot hold that name: `a|b` or `AUX` on Windows, `orders`
//! beside `Orders` where case is ignored. Such a topic gets an escaped name, `<topic>@<CRC-32 of the topic>` with reserved characters
//! as `@XX`. Every platform reads both forms, so a store can be moved.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rocketmq_env::Fs;
use smol_str::SmolStr;

use crate::StoreError;
use crate::directory::{io_at, subdirectories};

const MAX_NAME_BYTES: usize = 255;

/// A topic and the name of its directory.
#[derive(Debug, Clone)]
pub(crate) struct TopicDirectory {
    pub(crate) topic: SmolStr,
    pub(crate) name: SmolStr,
}

/// The names in use, including those of directories that are not created yet.
#[derive(Debug)]
pub(crate) struct TopicDirectories {
    fs: Arc<dyn Fs>,
    root: PathBuf,
    by_lower_case: HashMap<String, Vec<TopicDirectory>>,
}

impl TopicDirectories {
    /// Lists the directories of the store at `root`. Files among them are added to `strays`.
    pub(crate) fn load(fs: Arc<dyn Fs>, root: &Path, strays: &mut Vec<PathBuf>) -> Result<Self, StoreError> {
        let mut by_lower_case = HashMap::<_, Vec<TopicDirectory>>::new();
        for (name, path) in subdirectories(&*fs, &root.join("consumequeue"), strays)? {
            let topic = SmolStr::from(unescape(&name).as_ref().unwrap_or(&name));
            let similar = by_lower_case.entry(topic.to_lowercase()).or_default();
            if let Some(other) = similar.iter().find(|other| other.topic == topic) {
                let text = format!("topic {topic} also has the directory {}; move one of them away", other.name);
                return Err(io_at("load", &path)(io::Error::other(text)));
            }
            similar.push(TopicDirectory { topic, name: name.into() });
        }
        Ok(Self { fs, root: root.to_owned(), by_lower_case })
    }

    /// Sorted, so that recovery makes the same calls each time.
    pub(crate) fn all(&self) -> Vec<TopicDirectory> {
        let mut all: Vec<_> = self.by_lower_case.values().flatten().cloned().collect();
        all.sort_by(|a, b| a.topic.cmp(&b.topic));
        all
    }

    /// The name that the topic has, or would get now.
    pub(crate) fn name_of(&self, topic: &str) -> Result<SmolStr, StoreError> {
        let similar = self.by_lower_case.get(&topic.to_lowercase()).map_or(&[][..], Vec::as_slice);
        if let Some(known) = similar.iter().find(|known| known.topic == topic) {
            return Ok(known.name.clone());
        }
        let collides = similar.iter().any(|other| other.name == other.topic) && self.ignores_case(topic)?;
        let is_plain = !collides && is_legal_name(&*self.fs, topic) && unescape(topic).is_none();
        Ok(if is_plain { topic.into() } else { escape(topic).into() })
    }

    /// Reserves a name for the topic, unless it has one.
    pub(crate) fn reserve(&mut self, topic: &str) -> Result<TopicDirectory, StoreError> {
        let name = self.name_of(topic)?;
        if !is_legal_name(&*self.fs, &name) {
            return Err(StoreError::IllegalTopic { topic: topic.to_owned() });
        }
        let similar = self.by_lower_case.entry(topic.to_lowercase()).or_default();
        if let Some(known) = similar.iter().find(|known| known.topic == topic) {
            return Ok(known.clone());
        }
        let reserved = TopicDirectory { topic: topic.into(), name };
        similar.push(reserved.clone());
        Ok(reserved)
    }

    /// Frees the name of a topic that has neither queues nor a directory.
    pub(crate) fn release(&mut self, topic: &str) {
        let key = topic.to_lowercase();
        let mut similar = self.by_lower_case.remove(&key).unwrap_or_default();
        similar.retain(|known| known.topic != topic);
        if !similar.is_empty() {
            self.by_lower_case.insert(key, similar);
        }
    }

    /// Probes without writing: the store's `lock` file, or the directory of the similar topic, is found under another spelling.
    fn ignores_case(&self, new_topic: &str) -> Result<bool, StoreError> {
        let exists = |path: PathBuf| self.fs.exists(&path).map_err(io_at("stat", &path));
        Ok(exists(self.root.join("LOCK"))? || exists(self.root.join("consumequeue").join(new_topic))?)
    }
}

/// Whether a name, which comes from clients, is a single path component.
pub(crate) fn is_path_component(name: &str) -> bool {
    !matches!(name, "" | "." | "..") && name.len() <= MAX_NAME_BYTES && !name.contains(['/', '\\', '\0'])
}

/// Whether the file system allows a directory of this name.
pub(crate) fn is_legal_name(fs: &dyn Fs, name: &str) -> bool {
    is_path_component(name) && !(fs.has_windows_names() && is_reserved_on_windows(name))
}

fn is_reserved_on_windows(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or(name).trim_end().to_ascii_uppercase();
    let is_device = match stem.as_bytes() {
        b"CON" | b"PRN" | b"AUX" | b"NUL" => true,
        [b'C', b'O', b'M', number] | [b'L', b'P', b'T', number] => number.is_ascii_digit(),
        _ => false,
    };
    is_device || name.ends_with(['.', ' ']) || name.contains(is_reserved_character)
}

fn is_reserved_character(character: char) -> bool {
    character < ' ' || "<>:\"/\\|?*".contains(character)
}

/// The checksum separates topics that differ only in case, and keeps a plain name with an `@` from being read as an escaped one.
fn escape(topic: &str) -> String {
    let mut name = String::new();
    for character in topic.chars() {
        if is_reserved_character(character) || matches!(character, '@' | '.') {
            name += &format!("@{:02x}", u32::from(character));
        } else {
            name.push(character);
        }
    }
    format!("{name}@{:08x}", crc32fast::hash(topic.as_bytes()))
}

/// The topic of an escaped name; `None` for a plain one.
fn unescape(name: &str) -> Option<String> {
    let mut parts = name.rsplit_once('@')?.0.split('@');
    let mut topic = parts.next()?.to_owned();
    for part in parts {
        let (code, rest) = part.split_at_checked(2)?;
        topic.push(u8::from_str_radix(code, 16).ok()?.into());
        topic.push_str(rest);
    }
    (escape(&topic) == name).then_some(topic)
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn an_escaped_name_is_legal_on_windows_and_decodes_to_its_topic(topic in "(nul|COM1)?[a7cA@|.:* ü%]{0,12}") {
            assert!(!is_reserved_on_windows(&escape(&topic)));
            assert_eq!(unescape(&topic), None);
            assert_eq!(unescape(&escape(&topic)), Some(topic));
        }
    }
}
