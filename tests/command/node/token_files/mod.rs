//! Token files. `version_1` has them in the forms that commit cbebb1c documents, with tokens that it has printed.

use std::fs;

use mainspring::object::{Exchange, WebsocketConnector};

use super::User;
use super::router::{LONG, router, run};

/// A client's token file, and the tags that it may observe and expose, of `room`, `settings` and `other`.
const CLIENTS: [(&str, &str, &str); 3] = [
    (include_str!("version_1/dashboard.token"), "room settings other", ""),
    (include_str!("version_1/sensors.token"), "settings", "room"),
    (include_str!("version_1/operator.token"), "", "room settings other"),
];

/// Returns the tags that the listener lets this token observe, and those that it lets it expose.
fn rights_at(url: &str, token: &str) -> [String; 2] {
    let exchange = Exchange::new();
    let connector = WebsocketConnector::builder().token(token.parse().unwrap());
    let _connector = connector.connect(exchange.clone(), url).unwrap();
    let contracts = ["room", "settings", "other"].map(|tag| {
        (tag, exchange.tag_observe_contract(tag).build(), exchange.tag_expose_contract(tag).build())
    });
    exchange.settled().wait_timeout(LONG).unwrap();

    let observed = contracts.iter().filter(|it| it.1.denial().is_none()).map(|it| it.0);
    let exposed = contracts.iter().filter(|it| it.2.denial().is_none()).map(|it| it.0);
    [observed.collect::<Vec<_>>().join(" "), exposed.collect::<Vec<_>>().join(" ")]
}

#[test]
fn a_routers_file_of_version_1_gives_each_token_its_rights() {
    for file in [include_str!("version_1/lines.json"), include_str!("version_1/array.json")] {
        let as_windows_saves_it = format!("\u{feff}{}", file.replace('\n', "\r\n"));
        for text in [file, &as_windows_saves_it] {
            let user = User::new();
            fs::write(user.path("tokens"), text).unwrap();
            let (_router, url) = router(&user, "--tokens tokens");
            for (token, observed, exposed) in CLIENTS {
                assert_eq!(rights_at(&url, token), [observed, exposed], "{text}");
            }
        }
    }
}

#[test]
fn a_clients_file_of_version_1_admits_a_command() {
    let user = User::new();
    fs::write(user.path("tokens"), include_str!("version_1/lines.json")).unwrap();
    fs::write(user.path("token"), CLIENTS[0].0).unwrap();
    let (_router, url) = router(&user, "--tokens tokens");
    let code = |options| run(&user, &format!("objects -u {url}{options}")).status.code();
    assert_eq!([code(""), code(" --token-file token")], [Some(3), Some(0)]);
}
