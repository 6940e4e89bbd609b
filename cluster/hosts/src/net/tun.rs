//! Sets up a host's network interface: a TUN device whose other end is the switch.

use std::fs::{self, File};
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::Path;

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};
use nix::unistd::getegid;
use paxosctl_sim::guest;

use super::dns;
use super::subnet::Subnet;
use crate::error::{SetupFailure, SetupStep};

const DEVICE: &str = "eth0";

/// Creates and configures the device with this address. Returns the switch's end.
pub(crate) fn make(subnet: &Subnet) -> Result<OwnedFd, SetupFailure> {
    let tun = open_tun()?;
    set_up(subnet).map_err(|errno| SetupFailure::new(SetupStep::Network, DEVICE, errno))?;
    // Programs are not root in the host, but may bind low ports and ping.
    let group = getegid();
    for (setting, value) in [
        ("ip_unprivileged_port_start", "0".to_owned()),
        ("ping_group_range", format!("{group} {group}")),
    ] {
        let path = format!("/proc/sys/net/ipv4/{setting}");
        fs::write(&path, value)
            .map_err(|error| SetupFailure::io(SetupStep::File, &path, &error))?;
    }
    if guest::is_simulated() {
        // The supervisor carries the packets. The device stays open, or its interface would lose its carrier.
        std::mem::forget(tun);
        return guest::attach()
            .map_err(|errno| SetupFailure::new(SetupStep::Network, DEVICE, errno));
    }
    Ok(tun)
}

fn open_tun() -> Result<OwnedFd, SetupFailure> {
    const PATH: &str = "/dev/net/tun";
    let file = File::options().read(true).write(true).open(PATH);
    let file = file.map_err(|error| SetupFailure::io(SetupStep::Tun, PATH, &error))?;
    let make = || -> nix::Result<()> {
        let mut request = request(DEVICE);
        request.ifr_ifru.ifru_flags =
            (libc::IFF_TUN | libc::IFF_NO_PI | libc::IFF_VNET_HDR) as libc::c_short;
        ioctl(&file, libc::TUNSETIFF, &mut request)?;
        // Enable checksum and TCP segmentation offload: long packets pass whole and without checksums.
        let offload = libc::c_ulong::from(libc::TUN_F_CSUM | libc::TUN_F_TSO4);
        // SAFETY: this ioctl takes an integer.
        Errno::result(unsafe { libc::ioctl(file.as_raw_fd(), libc::TUNSETOFFLOAD, offload) })?;
        // Closing a transient device waits tens of milliseconds for its removal. A persistent device is removed in the
        // background, with its network namespace.
        let persist: libc::c_ulong = 1;
        // SAFETY: this ioctl takes an integer.
        Errno::result(unsafe { libc::ioctl(file.as_raw_fd(), libc::TUNSETPERSIST, persist) })?;
        nix::fcntl::fcntl(
            &file,
            nix::fcntl::FcntlArg::F_SETFL(nix::fcntl::OFlag::O_NONBLOCK),
        )?;
        Ok(())
    };
    make().map_err(|errno| SetupFailure::new(SetupStep::Tun, PATH, errno))?;
    Ok(file.into())
}

fn set_up(subnet: &Subnet) -> nix::Result<()> {
    // Restrict IPv6 to loopback. Kernels without IPv6 have no such file.
    let setting = format!("/proc/sys/net/ipv6/conf/{DEVICE}/disable_ipv6");
    if Path::new(&setting).exists() {
        fs::write(&setting, "1").map_err(|error| errno(&error))?;
    }
    let socket = control_socket()?;
    let mut own = request(DEVICE);
    own.ifr_ifru.ifru_addr = socket_address(subnet.address);
    ioctl(&socket, libc::SIOCSIFADDR, &mut own)?;
    own.ifr_ifru.ifru_netmask = socket_address(subnet.mask());
    ioctl(&socket, libc::SIOCSIFNETMASK, &mut own)?;
    own.ifr_ifru.ifru_broadaddr = socket_address(subnet.broadcast());
    ioctl(&socket, libc::SIOCSIFBRDADDR, &mut own)?;
    for name in ["lo", DEVICE] {
        let mut up = request(name);
        ioctl(&socket, libc::SIOCGIFFLAGS, &mut up)?;
        // SAFETY: the previous ioctl filled this field.
        let flags = unsafe { up.ifr_ifru.ifru_flags };
        up.ifr_ifru.ifru_flags = flags | libc::IFF_UP as libc::c_short;
        ioctl(&socket, libc::SIOCSIFFLAGS, &mut up)?;
    }
    // Programs find their own address by asking which one they would use to reach any other, and discover each other by
    // multicast. Both need a default route. The switch replies to packets for unknown addresses.
    add_route(&socket, Ipv4Addr::UNSPECIFIED, Ipv4Addr::UNSPECIFIED)
}

/// Sends packets for the name server to the switch, although its address is in the loopback range.
pub(crate) fn route_name_server() -> Result<(), SetupFailure> {
    let path = format!("/proc/sys/net/ipv4/conf/{DEVICE}/route_localnet");
    fs::write(&path, "1").map_err(|error| SetupFailure::io(SetupStep::File, &path, &error))?;
    control_socket()
        .and_then(|socket| add_route(&socket, dns::ADDRESS, Ipv4Addr::BROADCAST))
        .map_err(|errno| SetupFailure::new(SetupStep::Network, DEVICE, errno))
}

/// Gives the device a further address in a /24, under an alias such as `eth0:ac1d000b`.
pub(crate) fn add_address(address: Ipv4Addr) -> Result<(), SetupFailure> {
    let add = || {
        let socket = control_socket()?;
        let mut alias = request(&format!("{DEVICE}:{:x}", address.to_bits()));
        alias.ifr_ifru.ifru_addr = socket_address(address);
        ioctl(&socket, libc::SIOCSIFADDR, &mut alias)?;
        alias.ifr_ifru.ifru_netmask = socket_address(Subnet::new(address, [].into_iter()).mask());
        ioctl(&socket, libc::SIOCSIFNETMASK, &mut alias)
    };
    add().map_err(|errno| SetupFailure::new(SetupStep::Network, address.to_string(), errno))
}

fn control_socket() -> nix::Result<OwnedFd> {
    socket(
        AddressFamily::Inet,
        SockType::Datagram,
        SockFlag::SOCK_CLOEXEC,
        None,
    )
}

fn add_route(socket: &impl AsFd, destination: Ipv4Addr, mask: Ipv4Addr) -> nix::Result<()> {
    let mut device = *b"eth0\0";
    let mut route = RtEntry {
        destination: socket_address(destination),
        mask: socket_address(mask),
        flags: libc::RTF_UP,
        device: device.as_mut_ptr().cast(),
        // SAFETY: zeros are valid for numbers, addresses and pointers.
        ..unsafe { std::mem::zeroed() }
    };
    ioctl(socket, libc::SIOCADDRT, &mut route)
}

/// Linux's `struct rtentry`.
#[repr(C)]
struct RtEntry {
    pad1: libc::c_ulong,
    destination: libc::sockaddr,
    gateway: libc::sockaddr,
    mask: libc::sockaddr,
    flags: libc::c_ushort,
    pad2: libc::c_short,
    pad3: libc::c_ulong,
    pad4: *mut libc::c_void,
    metric: libc::c_short,
    device: *mut libc::c_char,
    mtu: libc::c_ulong,
    window: libc::c_ulong,
    first_round_trip: libc::c_ushort,
}

fn ioctl<T>(file: &impl AsFd, request: libc::c_ulong, argument: &mut T) -> nix::Result<()> {
    let number = file.as_fd().as_raw_fd();
    // SAFETY: each caller passes what its request reads and writes.
    let result = unsafe { libc::ioctl(number, request as _, std::ptr::from_mut(argument)) };
    Errno::result(result).map(drop)
}

fn request(device: &str) -> libc::ifreq {
    // SAFETY: zeros are valid for all of its fields.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    for (to, from) in request.ifr_name.iter_mut().zip(device.bytes()) {
        *to = from as libc::c_char;
    }
    request
}

/// Encodes a `struct sockaddr_in` as a `struct sockaddr`.
fn socket_address(address: Ipv4Addr) -> libc::sockaddr {
    let mut data = [0; 14];
    for (to, from) in data[2..6].iter_mut().zip(address.octets()) {
        *to = from as libc::c_char;
    }
    libc::sockaddr {
        sa_family: libc::AF_INET as libc::sa_family_t,
        sa_data: data,
    }
}

fn errno(error: &io::Error) -> Errno {
    error.raw_os_error().map_or(Errno::EIO, Errno::from_raw)
}
