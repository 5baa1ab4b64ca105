//! Serves the metrics to Prometheus, and the readiness to probes, over HTTP.

use std::sync::{Arc, Weak};
use std::time::Duration;

use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::metrics::prometheus::metrics_page;
use rocketmq_broker_core::ops::offload::{self, Lane};
use rocketmq_codec::Refusal;
use rocketmq_env::sleep;
use rocketmq_remoting::Client;
use rocketmq_remoting::task::spawn;
use tokio::sync::Semaphore;

use crate::cluster::survey::{node_in_sync, node_readiness, survey_node};
use crate::listener::Listener;
use crate::security::Certificates;

/// How long a client may take to send its request and read the response.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Further connections are closed at once.
const MAX_CONNECTIONS: usize = 8;
const MAX_REQUEST_BYTES: usize = 16 * 1024;

/// Runs until it is dropped.
pub(crate) async fn serve_metrics(
    listener: Listener,
    core: Arc<Core>,
    client: Weak<Client>,
    certificates: Certificates,
) {
    let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    loop {
        let (socket, _) = listener.accept(core.connection_clock()).await;
        let Ok(slot) = Arc::clone(&slots).try_acquire_owned() else { continue };
        let (timeout, core, client) = (sleep(core.connection_clock(), TIMEOUT), Arc::clone(&core), client.clone());
        let certificates = certificates.clone();
        let connection = http1::Builder::new()
            .keep_alive(false)
            .half_close(true)
            .title_case_headers(true)
            .max_buf_size(MAX_REQUEST_BYTES)
            .serve_connection(
                TokioIo::new(socket),
                service_fn(move |request| respond(Arc::clone(&core), client.clone(), certificates.clone(), request)),
            );
        spawn(async move {
            tokio::select! {
                // An error means that the client has gone, or does not speak HTTP.
                _ = connection => {}
                () = timeout => {}
            }
            drop(slot);
        });
    }
}

async fn respond(
    core: Arc<Core>,
    client: Weak<Client>,
    certificates: Certificates,
    request: Request<Incoming>,
) -> Result<Response<String>, Refusal> {
    let (status, body) = match (request.method(), request.uri().path()) {
        (&Method::GET, "/metrics") => {
            let brokers = survey_node(&core, &client).await;
            certificates.reload().await;
            // With many topics it takes too long for an event loop.
            let page = move || metrics_page(&brokers, &certificates.expiries());
            (StatusCode::OK, offload::run(&core, Lane::Queries, None, page).await?)
        }
        (&Method::GET, "/ready") => match node_readiness(&core, &client).await {
            Ok(()) => (StatusCode::OK, "ready\n".to_owned()),
            Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {reason}\n")),
        },
        (&Method::GET, "/in-sync") => match node_in_sync(&core) {
            Ok(()) => (StatusCode::OK, "in sync\n".to_owned()),
            Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("not in sync: {reason}\n")),
        },
        _ => (StatusCode::NOT_FOUND, "There is GET /metrics here, GET /ready and GET /in-sync.\n".to_owned()),
    };
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8"));
    Ok(response)
}
