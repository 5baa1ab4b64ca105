//! The broker's main port, and its VIP channel two ports below.

use std::io;
use std::net::SocketAddr;

use rocketmq_remoting::Port;

/// How many free ports a broker on port 0 tries, before it starts without its VIP channel.
const MAX_ATTEMPTS: usize = 100;

/// Binds the main port. For port 0 it chooses one whose VIP port is free too, and also returns that.
///
/// Linux does not give out the port of a stopped server while it remembers a connection there. The VIP channel must not
/// take such a port either: that server's clients still connect to it, and this broker would store their messages.
pub(crate) fn bind_main(address: SocketAddr) -> io::Result<(Port, Option<io::Result<Port>>)> {
    if address.port() != 0 {
        return Ok((Port::bind(address)?, None));
    }
    let bind_both = || -> io::Result<_> {
        let main = Port::bind(address)?;
        let vip = vip_address(main.address()).map(Port::bind_unused);
        Ok((main, vip))
    };
    for _ in 1..MAX_ATTEMPTS {
        if let both @ (_, Some(Ok(_))) = bind_both()? {
            return Ok(both);
        }
    }
    bind_both()
}

/// Where clients up to 4.5.0 send to by default, and Apache's slaves of any version: two ports below the broker's
/// (`MixAll#brokerVIPChannel`, `BrokerController#initializeRemotingServer`). `None` when there is no such port.
pub(crate) fn vip_address(address: SocketAddr) -> Option<SocketAddr> {
    let port = address.port().checked_sub(2).filter(|port| *port > 0)?;
    Some(SocketAddr::new(address.ip(), port))
}

// Other systems may give out the port of a stopped server themselves.
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::collections::HashMap;
    use std::net::{IpAddr, Ipv4Addr, TcpListener, TcpStream};

    use super::*;

    const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
    /// Linux chooses among about 7,000 ports, so about 20 of these starts come upon one of the other servers.
    const STARTS: usize = 3_000;
    const OTHER_SERVERS: usize = 50;

    fn chosen_vip_port() -> u16 {
        let (main, vip) = bind_main(ANY_PORT).unwrap();
        let vip_port = vip.unwrap().unwrap().address().port();
        assert_eq!(vip_port, main.address().port() - 2);
        vip_port
    }

    #[test]
    fn a_broker_on_port_0_leaves_the_port_of_a_stopped_server_alone() {
        let stop_with_connection = |_| {
            let listener = TcpListener::bind(ANY_PORT).unwrap();
            let address = listener.local_addr().unwrap();
            (address.port(), (TcpStream::connect(address).unwrap(), listener.accept().unwrap()))
        };
        let stopped: HashMap<_, _> = (0..OTHER_SERVERS).map(stop_with_connection).collect();
        for _ in 0..STARTS {
            assert!(!stopped.contains_key(&chosen_vip_port()));
        }
    }

    #[test]
    fn a_broker_on_port_0_gets_its_vip_channel_among_running_servers() {
        let running: Vec<_> = (0..OTHER_SERVERS).map(|_| Port::bind(ANY_PORT).unwrap()).collect();
        for _ in 0..STARTS {
            let vip_port = chosen_vip_port();
            assert!(running.iter().all(|other| other.address().port() != vip_port));
        }
    }
}
