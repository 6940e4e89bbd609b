//! Usage: raiser uncaught|handled PLACE...
//!
//! Panics in each place, and then prints `standing by`.

use std::net::{TcpListener, TcpStream};
use std::pin::pin;
use std::process::Command;
use std::task::{Context, Waker};
use std::time::Duration;
use std::{env, io, panic, thread};

fn fail(mode: &str, place: &str) {
    assert!(mode == "handled", "broken {place}");
    eprintln!("broken {place}\n{}", std::backtrace::Backtrace::capture());
}

fn main() -> io::Result<()> {
    let arguments = Vec::from_iter(env::args());
    let mode = &arguments[1];
    for place in &arguments[2..] {
        let in_thread = || thread::scope(|scope| drop(scope.spawn(|| fail(mode, place)).join()));
        match place.as_str() {
            "thread" => in_thread(),
            // An executor catches the panics of its tasks in this way.
            "task" => drop(panic::catch_unwind(|| {
                pin!(async { fail(mode, place) }).poll(&mut Context::from_waker(Waker::noop()))
            })),
            "handler" => {
                let listener = TcpListener::bind("127.0.0.1:0")?;
                let _connection = (
                    TcpStream::connect(listener.local_addr()?)?,
                    listener.accept()?,
                );
                in_thread();
            }
            "child" => drop(
                Command::new(&arguments[0])
                    .args([mode, "in-child"])
                    .status()?,
            ),
            "in-child" => {
                fail(mode, "child");
                return Ok(());
            }
            _ => fail(mode, place),
        }
    }
    println!("standing by");
    thread::sleep(Duration::from_secs(600));
    Ok(())
}
