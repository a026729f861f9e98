//! `/api/v1/certificate`: the self-signed certificate, for clients. Every handshake shows it, so it needs no login.

use std::sync::Arc;

use axum::{Extension, Json};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use gossamer_server_api::{Fields, api};

use crate::health::Health;

/// They make a line of 64 characters.
const LINE_BYTES: usize = 48;

pub(super) async fn show(health: Option<Extension<Arc<Health>>>) -> Json<api::CoreCertificate> {
    let chain =
        health.and_then(|health| Some(health.certificate.as_ref()?.tls().chain())).unwrap_or_default();
    let pem = chain.first().filter(|_| chain.len() == 1).map(|certificate| {
        let lines: Vec<_> = certificate.chunks(LINE_BYTES).map(|line| BASE64_STANDARD.encode(line)).collect();
        format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
    });
    Json(Fields::<api::CoreCertificate> { pem }.build())
}
