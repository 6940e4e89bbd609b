//! The harness's requests to the supervisor, which [`crate::guest`] describes, and its I/O on wires.

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::ffi::OsStringExt;
use std::rc::Rc;

use nix::errno::Errno;

use super::changes::Target;
use super::io::MAX_TRANSFER;
use super::layer::Layer;
use super::message::Message;
use super::sync::Disk;
use super::{Answer, Call, Outcome, SUCCESS, Wake};
use crate::abi::page::{REPLY_BYTES, request};
use crate::supervisor::beacon::Readiness;
use crate::supervisor::clock::{Clock, ClockKind, MICROSECOND};
use crate::supervisor::descriptors::{Descriptor, Handle, Object};
use crate::supervisor::machine::{Machine, NodeId, State};

impl Machine {
    pub(super) fn hypercall(&mut self, call: &Call) -> Answer {
        let [request, first, second, third, ..] = call.args;
        let address = IpAddr::V4(Ipv4Addr::from_bits(first as u32));
        match request {
            request::ATTACH => {
                self.network.hosts[call.node].wire = Some(Default::default());
                let flags = (libc::O_NONBLOCK | libc::O_CLOEXEC) as u64;
                return self
                    .open_object(call, flags, |_| Object::Wire(call.node))
                    .map(Outcome::Return);
            }
            request::BYPASS => {
                let (from, to) = (
                    self.node_of_wire(call, first)?,
                    self.node_of_wire(call, second)?,
                );
                let direct = &mut self.network.hosts[from].direct;
                _ = if third != 0 {
                    direct.insert(to)
                } else {
                    direct.remove(&to)
                };
            }
            request::COPY_BYPASSED => {
                let node = self.node_of_wire(call, first)?;
                self.network.hosts[node].copies_bypassed = true;
            }
            request::TAKE_COPIES => {
                let copies = self.network.copies.get(..second as usize);
                call.tid.write_all(first, copies.ok_or(Errno::EINVAL)?)?;
                self.network.copies.drain(..second as usize);
                return Ok(Outcome::Return(self.now as u64));
            }
            request::SET_CLOCK => {
                let clocks = &mut self.nodes[call.node].clocks;
                let before = clocks.read(ClockKind::Wall, self.now);
                clocks.wall = Clock {
                    since: self.now,
                    reading: first as i64,
                    rate_ppm: second as i64,
                };
                self.reschedule_deadlines();
                return Ok(Outcome::Return(before as u64));
            }
            request::SET_MONOTONIC_RATE => {
                let mut hosts = self.network.hosts.iter();
                let node = hosts.rposition(|host| host.addresses.contains(&address));
                let clocks = &mut self.nodes[node.ok_or(Errno::EINVAL)?].clocks;
                clocks.monotonic = Clock {
                    since: self.now,
                    reading: clocks.read(ClockKind::Monotonic, self.now),
                    rate_ppm: second as i64,
                };
                self.reschedule_deadlines();
            }
            request::ALLOW_STALLS => self.allow_stalls(address, second as i64),
            request::CODE => {
                let request =
                    serde_json::from_slice(&call.tid.read_all::<u8>(first, second as usize)?)
                        .or(Err(Errno::EINVAL))?;
                let mut reply = serde_json::to_vec(&self.serve(request)).expect("a reply is JSON");
                reply.truncate(REPLY_BYTES);
                return call
                    .tid
                    .write_all(third, &reply)
                    .map(|()| Outcome::Return(reply.len() as u64));
            }
            request::TICK => self.now += MICROSECOND,
            request::STOP_AFTER => self.stop_at = Some(self.now + first as i64),
            request::ON_SYNC => {
                let (path, attribute) =
                    (call.tid.read_string(first)?, call.tid.read_string(second)?);
                let [device, _] = self
                    .identify(call, Target::path(call, 1))
                    .ok_or(Errno::ENOENT)?;
                self.nodes[call.node].files.disk = Some(Disk {
                    device,
                    path,
                    attribute,
                });
            }
            request::DECLARE_LAYER => {
                let path = |address| call.tid.read_string(address).map(OsString::from_vec);
                let layer = Layer::new(path(first)?.into(), path(second)?.into());
                self.nodes[call.node].files.layer = Some(layer);
            }
            request::DECLARE_OVERLAY => {
                let path = |address| call.tid.read_string(address).map(OsString::from_vec);
                let overlays = &mut self.nodes[call.node].files.overlays;
                overlays.add(path(first)?.into(), path(second)?.into());
            }
            request::RELEASE => {
                for id in self
                    .threads
                    .select(|thread| thread.state == State::Held(first))
                {
                    match second as i64 {
                        0 => self.wake(id, Wake::Event),
                        delay => self.suspend(id, State::Held(first), Some(self.now + delay)),
                    }
                }
            }
            _ => return Err(Errno::EINVAL),
        }
        SUCCESS
    }

    fn reschedule_deadlines(&mut self) {
        for id in self.threads.select(|thread| thread.state == State::Blocked) {
            self.begin_wait(id);
        }
        for id in self.timers.select(|_| true) {
            self.schedule_timer(id);
        }
    }

    fn node_of_wire(&mut self, call: &Call, fd: u64) -> nix::Result<NodeId> {
        match self.descriptor(call, fd)? {
            Descriptor::Emulated(Object::Wire(node), _) => Ok(node),
            _ => Err(Errno::EINVAL),
        }
    }

    pub(super) fn wire_call(&mut self, call: &Call, node: NodeId, handle: &Rc<Handle>) -> Answer {
        let message = Message::of(call)?;
        if call.writes() {
            self.network.inject(node, &message.data(MAX_TRANSFER)?);
            return call.transferred(message.len());
        }
        let wire = self.network.hosts[node].wire.as_mut().ok_or(Errno::EIO)?;
        let frame = wire.pop_front();
        self.objects.show(
            Object::Wire(node),
            Readiness::input(!wire.is_empty(), 0),
            handle,
        );
        message.fill(&frame.ok_or(Errno::EAGAIN)?)
    }
}
