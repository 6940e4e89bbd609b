//! A mock HTTP key-value server.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

type Values = Arc<Mutex<BTreeMap<String, String>>>;

/// Starts the server on an ephemeral port; it runs until the test process exits. It supports `GET`, `PUT`, `DELETE` and
/// `POST /cas/KEY OLD|NEW`. The paths `/broken` and `/full` always fail, and `/moved/ADDRESS` redirects to that
/// address.
pub fn start() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    thread::spawn(move || {
        let values = Values::default();
        for stream in listener.incoming().flatten() {
            let values = values.clone();
            thread::spawn(move || serve(&stream, &values));
        }
    });
    address
}

fn serve(stream: &TcpStream, values: &Values) -> Option<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let mut line = String::new();
        reader
            .read_line(&mut line)
            .ok()
            .filter(|length| *length > 0)?;
        let mut fields = line.split_ascii_whitespace();
        let (method, path) = (fields.next()?.to_owned(), fields.next()?.to_owned());
        let mut length = 0;
        loop {
            let mut header = String::new();
            reader.read_line(&mut header).ok()?;
            match header.trim().split_once(": ") {
                Some(("Content-Length", value)) => length = value.parse().ok()?,
                Some(_) => {}
                None => break,
            }
        }
        let mut body = vec![0; length];
        reader.read_exact(&mut body).ok()?;
        let body = String::from_utf8(body).ok()?;
        let response = response(
            &method,
            &path,
            body,
            &mut values.lock().expect("nobody panics"),
        );
        (&mut &*stream).write_all(response.as_bytes()).ok()?;
    }
}

fn response(
    method: &str,
    path: &str,
    body: String,
    values: &mut BTreeMap<String, String>,
) -> String {
    let empty = |status: &str| format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n");
    if let Some(path) = path.strip_prefix("/cas") {
        let (old, new) = body.split_once('|').expect("two values");
        let now = values.get(path).map_or("null", String::as_str);
        if now != old {
            return empty("409 Conflict");
        }
        values.insert(path.into(), new.into());
        return empty("204 No Content");
    }
    if let Some(target) = path.strip_prefix("/moved/") {
        let target = target.replace("%3A", ":");
        return empty(&format!(
            "307 Temporary Redirect\r\nLocation: http://{target}/"
        ));
    }
    match (method, path) {
        (_, "/broken") => empty("500 Internal Server Error"),
        (_, "/full") => empty("507 Insufficient Storage"),
        ("PUT", _) => {
            values.insert(path.into(), body);
            empty("200 OK")
        }
        ("DELETE", _) => {
            values.remove(path);
            empty("204 No Content")
        }
        _ => match values.get(path) {
            // Use chunked encoding, as many servers do.
            Some(value) => format!(
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n\
                 c;x=y\r\n{{\"is\":[null,\r\n{:x}\r\n{value}\r\n2\r\n]}}\r\n0\r\nX: y\r\n\r\n",
                value.len()
            ),
            None => empty("404 Not Found"),
        },
    }
}
