//! Asks the cores which plugins to run, and for their archives.

use std::io;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use gossamer_cluster::Cluster;
use gossamer_oci::{Digest, Hasher, PluginName};
use gossamer_sdk::Chain;
use gossamer_wire::assignment::{ArchiveRequest, Assignments, AssignmentsRequest};
use gossamer_wire::{NodeId, Role, method};
use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;

use crate::mesh::Mesh;

/// A core reads one row of its catalog for the answer.
const ANSWER_MAX: Duration = Duration::from_secs(3);

/// The answers of the cores that gave one.
pub(super) async fn ask(mesh: &Mesh, request: &AssignmentsRequest) -> Vec<Assignments> {
    let Some(cluster) = mesh.cluster() else { return Vec::new() };
    let request = request.encode();
    let calls = cores(&cluster).into_iter().map(|core| {
        timeout(ANSWER_MAX, cluster.call_having(core, Role::Core, method::ASSIGNMENTS, request.clone()))
    });
    let answers = join_all(calls).await.into_iter().flatten().flatten();
    answers.filter_map(|answer| Assignments::decode(&answer).ok()).collect()
}

/// Writes the archive to `path`, and checks it against its digest.
pub(super) async fn download(
    mesh: &Mesh,
    plugin: &PluginName,
    digest: Digest,
    path: &Path,
) -> io::Result<()> {
    let cluster = mesh.cluster().ok_or_else(|| io::Error::other("the agent is not in the mesh"))?;
    let mut cores = cores(&cluster);
    let mut file = tokio::fs::File::create(path).await?;
    let mut hasher = Hasher::new(digest.algorithm());
    let mut request = ArchiveRequest { plugin: plugin.clone(), digest, offset: 0 };
    loop {
        let piece = next_piece(&cluster, &mut cores, &request).await?;
        if piece.is_empty() {
            break;
        }
        hasher.update(&piece);
        file.write_all(&piece).await?;
        request.offset += piece.len() as u64;
    }
    file.flush().await?;
    if hasher.finish() != digest {
        return Err(io::Error::other("its content does not match its digest: see `gossamer verify`"));
    }
    Ok(())
}

/// A core that fails is not asked for further pieces.
async fn next_piece(
    cluster: &Cluster,
    cores: &mut Vec<NodeId>,
    request: &ArchiveRequest,
) -> io::Result<Bytes> {
    let mut failure = "no core of the mesh is visible".to_owned();
    while let Some(core) = cores.last() {
        match cluster.call_having(*core, Role::Core, method::ARCHIVE, request.encode()).await {
            Ok(piece) => return Ok(piece),
            Err(error) => failure = Chain(&error).to_string(),
        }
        cores.pop();
    }
    Err(io::Error::other(failure))
}

/// Always in the same order, so that the same one counts while cores disagree.
fn cores(cluster: &Cluster) -> Vec<NodeId> {
    let mut cores: Vec<_> = cluster.view().having(&Role::Core).map(|core| core.node).collect();
    cores.sort();
    cores
}
