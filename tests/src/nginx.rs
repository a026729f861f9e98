//! nginx with the same files as the mesh, the baseline of many measurements.

use std::path::Path;
use std::process::{Command, Stdio};

use crate::process::Process;
use crate::{ports, tool, wait};

/// Serves `files` on a port of its own, with a worker per processor of a small machine, and writes its
/// own files to `home`. Returns the process and its URL without a trailing slash. Stop the process instead of killing
/// it: its workers exit only if nginx is asked to.
pub async fn serve(home: &Path, files: &Path) -> (Process, String) {
    let port = ports::reserve();
    std::fs::create_dir_all(home).unwrap();
    let (home_text, files) = (home.display(), files.display());
    let config = format!(
        "daemon off; worker_processes 2; pid {home_text}/pid; error_log {home_text}/error.log; user root;\n\
         events {{ worker_connections 1024; }}\n\
         http {{ access_log off; sendfile on; keepalive_requests 1000000000; types {{ text/html html; }} \
         server {{ listen 127.0.0.1:{port}; root {files}; }} }}\n"
    );
    std::fs::write(home.join("nginx.conf"), config).unwrap();
    let mut command = Command::new(tool::find("nginx").unwrap());
    command.arg("-c").arg(home.join("nginx.conf")).stdout(Stdio::null());
    let process = Process::start(&mut command, &home.join("log"));
    let base = format!("http://127.0.0.1:{port}");
    // Waits for an answer, as the port is open before the workers exist.
    wait::until("nginx answers", async || reqwest::get(&base).await).await;
    (process, base)
}
