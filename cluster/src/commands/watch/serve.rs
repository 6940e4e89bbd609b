//! The dashboard's HTTP server, on its own thread.

use std::convert::Infallible;
use std::io;
use std::net::TcpListener;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, LOCATION, SET_COOKIE};
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use paxosctl_engine::report::{DRAWING, STYLE};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::spawn_blocking;

use super::DashboardState;
use super::auth::is_local;
use crate::sync_util::lock;

/// Script sources, concatenated in this order into one scope.
const SCRIPT: [&str; 11] = [
    "(() => {\n\"use strict\";\n",
    include_str!("page/film.js"),
    DRAWING,
    include_str!("page/charts.js"),
    include_str!("page/stage.js"),
    include_str!("page/panels.js"),
    include_str!("page/paxos.js"),
    include_str!("page/hands.js"),
    include_str!("page/player.js"),
    include_str!("page/main.js"),
    "})();\n",
];
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
const JSON: &str = "application/json";
/// Further connections wait, so that a run in this process does not run out of file descriptors.
const MAX_CONNECTIONS: usize = 128;
/// Maximum size of a request body.
const MAX_BODY_BYTES: usize = 128 << 10;

type Response = http::Response<Full<Bytes>>;

/// Serves until the returned sender is dropped, since the process may continue as a supervisor.
///
/// # Errors
/// The thread cannot be spawned.
pub fn serve(
    listener: TcpListener,
    dashboard: Arc<DashboardState>,
) -> io::Result<oneshot::Sender<()>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    listener.set_nonblocking(true)?;
    let listener = runtime.block_on(async { tokio::net::TcpListener::from_std(listener) })?;
    let (stop_tx, stop_rx) = oneshot::channel();
    runtime.spawn(accept(listener, dashboard));
    let work = move || runtime.block_on(stop_rx);
    thread::Builder::new().name("page".into()).spawn(work)?;
    Ok(stop_tx)
}

async fn accept(listener: tokio::net::TcpListener, dashboard: Arc<DashboardState>) {
    let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    while let Ok(permit) = permits.clone().acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else {
            // Probably out of file descriptors; retry shortly.
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let dashboard = dashboard.clone();
        let service = service_fn(move |request| {
            let dashboard = dashboard.clone();
            async move { Ok::<_, Infallible>(handle(dashboard, request).await) }
        });
        tokio::spawn(async move {
            // The timer closes idle connections. Errors are ignored: they affect only that page.
            let mut builder = http1::Builder::new();
            let builder = builder.timer(TokioTimer::new());
            let _ = builder
                .serve_connection(TokioIo::new(stream), service)
                .await;
            drop(permit);
        });
    }
}

async fn handle(dashboard: Arc<DashboardState>, request: Request<Incoming>) -> Response {
    let (request, body) = request.into_parts();
    let (path, headers) = (request.uri.path(), &request.headers);
    let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    if !is_local(headers) {
        return error_response(
            StatusCode::FORBIDDEN,
            "this page is served only to localhost",
        );
    }
    if let Some(cookie) = path
        .strip_prefix("/enter/")
        .and_then(|secret| dashboard.auth.redeem(secret))
    {
        let response = response_builder(StatusCode::SEE_OTHER, "text/plain");
        let response = response.header(LOCATION, &dashboard.auth.path);
        return finish(response.header(SET_COOKIE, cookie), "");
    }
    let Some(path) = path
        .strip_prefix(&dashboard.auth.path)
        .filter(|_| dashboard.auth.has_cookie(headers))
    else {
        let hint =
            "each URL of `paxosctl watch` works only once; see its terminal output for a new one";
        return error_response(StatusCode::FORBIDDEN, hint);
    };
    match (&request.method, path) {
        (&Method::GET, "") => ok_response("text/html", include_str!("page/page.html")),
        (&Method::GET, "page.js") => ok_response("text/javascript", SCRIPT.concat()),
        (&Method::GET, "page.css") => {
            ok_response("text/css", [STYLE, include_str!("page/page.css")].concat())
        }
        (&Method::GET, "frames") => {
            let next = header("last-event-id").and_then(|id| id.parse().ok());
            ok_response("text/event-stream", lock(&dashboard.frames).since(next))
        }
        (&Method::GET, _) if path.starts_with("steps/") => {
            let number = path["steps/".len()..].parse().unwrap_or(usize::MAX);
            run_blocking(move || dashboard.steps(number)).await
        }
        // CSRF protection: a cross-origin page needs a CORS preflight to send this content type, and the preflight is
        // never granted.
        (&Method::POST, "order") if header("content-type") == Some(JSON) => {
            let body = Limited::new(body, MAX_BODY_BYTES).collect().await;
            match body.map(|body| serde_json::from_slice(&body.to_bytes())) {
                Ok(Ok(order)) => run_blocking(move || dashboard.execute(order)).await,
                _ => error_response(StatusCode::BAD_REQUEST, "invalid request"),
            }
        }
        _ => error_response(StatusCode::NOT_FOUND, "not found"),
    }
}

/// Runs `work` on the blocking pool, so that other pages are still served, and responds with its JSON or error.
async fn run_blocking(work: impl FnOnce() -> Result<String, String> + Send + 'static) -> Response {
    match spawn_blocking(work).await {
        Ok(Ok(json)) => ok_response(JSON, json),
        Ok(Err(reason)) => error_response(StatusCode::CONFLICT, &reason),
        Err(error) => error_response(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()),
    }
}

fn ok_response(content_type: &str, body: impl Into<Bytes>) -> Response {
    finish(response_builder(StatusCode::OK, content_type), body)
}

fn error_response(status: StatusCode, reason: &str) -> Response {
    finish(
        response_builder(status, "text/plain"),
        format!("{reason}\n"),
    )
}

fn response_builder(status: StatusCode, content_type: &str) -> http::response::Builder {
    http::Response::builder()
        .status(status)
        .header(CONTENT_TYPE, format!("{content_type}; charset=utf-8"))
        .header("content-security-policy", CONTENT_SECURITY_POLICY)
        .header("x-content-type-options", "nosniff")
        .header("referrer-policy", "same-origin")
        .header("cache-control", "no-store")
}

fn finish(response: http::response::Builder, body: impl Into<Bytes>) -> Response {
    response
        .body(Full::new(body.into()))
        .expect("its headers are ours")
}
