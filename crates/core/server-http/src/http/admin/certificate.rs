//! `/api/v1/certificate`: the self-signed certificate, for clients. Every handshake shows it, so it needs no login.

use std::sync::Arc;

use axum::{Extension, Json};
use gossamer_server_api::{Fields, api};
use pem::{EncodeConfig, LineEnding, Pem};

use crate::health::Health;

pub(super) async fn show(health: Option<Extension<Arc<Health>>>) -> Json<api::CoreCertificate> {
    let chain =
        health.and_then(|health| Some(health.certificate.as_ref()?.tls().chain())).unwrap_or_default();
    let pem = chain.first().filter(|_| chain.len() == 1).map(|certificate| {
        let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
        pem::encode_config(&Pem::new("CERTIFICATE", certificate.to_vec()), config)
    });
    Json(Fields::<api::CoreCertificate> { pem }.build())
}
