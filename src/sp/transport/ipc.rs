//! Unix domain sockets, and the files that name them.

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::os::unix::net::UnixStream;
use std::path::{self, PathBuf};

use socket2::{Domain, SockAddr, Socket, Type};

use super::framed::Framed;
use super::traits::{Connector, Pipe, Setup, Transport, bad_address, ready};
use crate::sp::error::Fault;
use crate::sp::protocol::Kind;
use crate::sp::wire::Prefixed;

/// The transport of `ipc://`: a Unix domain socket at a path.
///
/// Binding replaces a socket file only if no process listens there. Closing removes the file.
///
/// ```
/// # use mainspring::sp::*;
/// # let mut session = Session::new()?;
/// # let folder = tempfile::tempdir()?;
/// let path = folder.path().join("jobs");
/// let (mut push, mut pull) = (session.create_socket::<Push>()?, session.create_socket::<Pull>()?);
/// push.connect(pull.bind(&format!("ipc://{}", path.display()))?.url())?;
/// push.send("job")?;
/// assert_eq!(pull.recv()?.body, "job");
///
/// drop(session);
/// assert!(!path.exists());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub struct Ipc;

impl Transport for Ipc {
    fn connect(&self, path: &str, setup: Setup<'_>) -> io::Result<Box<dyn Connector>> {
        Ok(Box::new(Place::new(path, setup)?))
    }

    fn bind(&self, path: &str, setup: Setup<'_>) -> io::Result<Box<dyn Connector>> {
        let place = Place::new(path, setup)?;
        if fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket())
            && place.dial().is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
        {
            fs::remove_file(path)?;
        }
        let socket = open()?;
        socket.bind(&place.address)?;
        let inode = fs::metadata(path)?.ino();
        let listener = Listener { socket, place, path: path::absolute(path)?, inode };
        // No peer can connect before `listen`, so none gets in by the mode of the umask.
        if let Some(mode) = setup.options.ipc_permissions {
            fs::set_permissions(path, Permissions::from_mode(mode))?;
        }
        listener.socket.listen(i32::MAX)?; // the system lowers it to its limit
        setup.watcher.watch(&listener.socket)?;
        Ok(Box::new(listener))
    }
}

fn open() -> io::Result<Socket> {
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// A path, and what its pipes need. As a connector, it dials.
struct Place {
    address: SockAddr,
    kind: Kind,
    size_limit: u64,
}

impl Place {
    fn new(path: &str, setup: Setup<'_>) -> io::Result<Self> {
        if path.is_empty() || path.contains('\0') {
            return Err(bad_address("the path is empty or has a zero byte"));
        }
        let address = SockAddr::unix(path).map_err(|_| bad_address("the path is too long"))?;
        Ok(Self { address, kind: setup.kind, size_limit: setup.options.size_limit() })
    }

    fn dial(&self) -> io::Result<UnixStream> {
        let socket = open()?;
        socket.connect(&self.address)?;
        Ok(OwnedFd::from(socket).into())
    }

    fn wrap(&self, stream: UnixStream) -> Box<dyn Pipe> {
        let codec = Prefixed::ipc(self.kind, self.size_limit);
        Box::new(Framed::with(Box::new(stream), Box::new(codec)))
    }
}

impl Connector for Place {
    fn next_pipe(&mut self) -> Result<Option<Box<dyn Pipe>>, Fault> {
        Ok(Some(self.wrap(self.dial()?)))
    }
}

struct Listener {
    socket: Socket,
    place: Place,
    path: PathBuf,
    /// Tells this listener's file from a successor's.
    inode: u64,
}

impl Connector for Listener {
    fn next_pipe(&mut self) -> Result<Option<Box<dyn Pipe>>, Fault> {
        let Some((stream, _)) = ready(self.socket.accept())? else { return Ok(None) };
        stream.set_nonblocking(true)?;
        Ok(Some(self.place.wrap(OwnedFd::from(stream).into())))
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        if fs::metadata(&self.path).is_ok_and(|file| file.ino() == self.inode) {
            fs::remove_file(&self.path).ok(); // otherwise the next bind replaces it
        }
    }
}
