//! `superseded`: a second site has taken this cluster over. Its nodes stop and do not start again, so that there is one master.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::Refusal;
use rocketmq_codec::response_code::SYSTEM_BUSY;
use rocketmq_env::panics::FaultDomain;
use rocketmq_env::{Fs, OpenMode};
use rocketmq_remoting::task::spawn;

use crate::node::Node;

const MAX_FILE_BYTES: u64 = 64 * 1024;
/// Lets the response leave. The other site repeats its request if it has not.
const STOP_DELAY: Duration = Duration::from_millis(20);

/// The file, which names the name servers of the other site.
pub(crate) struct Superseded {
    fs: Arc<dyn Fs>,
    directory: PathBuf,
}

impl Superseded {
    /// Fails if the file is there.
    pub(crate) fn check(fs: &Arc<dyn Fs>, directory: &Path) -> io::Result<Self> {
        let this = Self { fs: Arc::clone(fs), directory: directory.to_owned() };
        if !fs.exists(&this.path())? {
            return Ok(this);
        }
        Err(io::Error::other(explanation(&String::from_utf8_lossy(&fs.read(&this.path(), MAX_FILE_BYTES)?))))
    }

    fn path(&self) -> PathBuf {
        self.directory.join("superseded")
    }

    fn write(&self, successor: &str) -> io::Result<()> {
        let file = self.fs.open(&self.path(), OpenMode::CreateTruncate)?;
        file.write_all_at(successor.as_bytes(), 0)?;
        file.sync_all()?;
        self.fs.sync_dir(&self.directory)
    }
}

fn explanation(successor: &str) -> String {
    format!(
        "the site at {successor} has taken this cluster over, so this node must not serve clients. Its data is unchanged; run \
         `rocketmq-native site rejoin <data directory> -n '{successor}'`"
    )
}

impl Node {
    /// Returns the addresses of the brokers of that cluster, and with a `successor` stops this server for good. It does
    /// neither if it belongs to another cluster, which may have got its address.
    pub(crate) fn supersede(&self, cluster_id: &str, successor: Option<&str>) -> Result<Vec<String>, Refusal> {
        let Some(own) = self.consensus.storage.cluster_id() else {
            return Err(Refusal::new(SYSTEM_BUSY, "this controller has not joined a cluster yet"));
        };
        if own != cluster_id && !self.consensus.storage.cluster().is_some_and(|own| own.has_had(cluster_id)) {
            return Ok(Vec::new());
        }
        if let Some(successor) = successor {
            self.stop_for(successor)?;
        }
        Ok(self.consensus.storage.read(|state| {
            state.groups.values().flat_map(|group| group.replicas.values()).map(|it| it.address.clone()).collect()
        }))
    }

    fn stop_for(&self, successor: &str) -> Result<(), Refusal> {
        // It stops on a failing disk too, and is then told again at its next start.
        let written = self.superseded.write(successor);
        let reason = explanation(successor);
        spawn(async move {
            tokio::time::sleep(STOP_DELAY).await;
            FaultDomain::current().fail(reason);
        });
        written.map_err(Refusal::system_error)
    }
}
