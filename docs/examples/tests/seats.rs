//! The seats keep their answers through a kill, and their holds expire.

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Stdio};

use crate::web_service::ask;

/// It is killed when this is dropped.
struct Service(Child, SocketAddr);

impl Service {
    fn start(folder: &Path) -> Self {
        let mut command = crate::example("seats");
        let mut child =
            command.arg(folder).arg("127.0.0.1:0").stderr(Stdio::piped()).spawn().unwrap();
        let line = BufReader::new(child.stderr.take().unwrap()).lines().next().unwrap().unwrap();
        Self(child, line.strip_prefix("serving ").expect(&line).parse().unwrap())
    }

    fn hold(&self, key: &str, seat: u32, seconds: u16) -> (u16, String) {
        let request =
            format!(r#"{{"Hold":{{"seat":{seat},"customer":"ada","seconds":{seconds}}}}}"#);
        ask(self.1, &format!("PUT /requests/{key}"), &request).unwrap()
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).ok();
    }
}

#[test]
fn after_a_kill_a_repeat_gets_the_first_answer() {
    let folder = tempfile::tempdir().unwrap();
    let held = (200, r#""Held""#.to_owned());
    let service = Service::start(folder.path());
    assert_eq!([service.hold("a", 7, 600), service.hold("b", 8, 0)], [held.clone(), held.clone()]);
    drop(service);

    let service = Service::start(folder.path());
    let seat = |number| ask(service.1, &format!("GET /seats/{number}"), "").unwrap().1;
    assert_eq!([7, 8].map(seat), [r#"{"customer":"ada","is_sold":false}"#, "null"]);
    assert_eq!(service.hold("a", 7, 600), held);
    assert_eq!(service.hold("c", 7, 600), (200, r#""Taken""#.to_owned()));
    assert_eq!(service.hold("a", 9, 600).0, 409);
}
