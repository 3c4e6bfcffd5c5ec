//! Each login works on a real server, each wrong one names its remedy, and no log shows a secret.

use std::fs;
use std::path::PathBuf;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use nkeys::KeyPair;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, SanType};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Site, finish};
use crate::journal::Running;
use crate::nats::{Cluster, Host};
use crate::ports::free_port;

/// The files that a test has made. In the words of a command, `KEYS` stands for their folder.
struct Keys {
    folder: TempDir,
    secrets: Vec<String>,
}

impl Keys {
    fn new() -> Self {
        Self { folder: tempfile::tempdir().unwrap(), secrets: Vec::new() }
    }

    fn write(&self, name: &str, text: &(impl AsRef<[u8]> + ?Sized)) -> PathBuf {
        let path = self.folder.path().join(name);
        fs::write(&path, text).unwrap();
        path
    }

    fn write_secret(&mut self, name: &str, text: &str) -> PathBuf {
        let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('-'));
        self.secrets.extend(lines.filter(|line| line.len() > 5).map(Into::into));
        self.write(name, text)
    }

    /// Writes `NAME.pem` and `NAME.key`, signed by the authority or else by itself. Returns their part of `tls {}`.
    fn certificate(
        &mut self,
        name: &str,
        params: &CertificateParams,
        authority: Option<&Authority>,
    ) -> String {
        let key = rcgen::KeyPair::generate().unwrap();
        let made = match authority {
            Some(authority) => params.signed_by(&key, authority),
            None => params.self_signed(&key),
        };
        let chain = self.write(&format!("{name}.pem"), &made.unwrap().pem());
        let key = self.write_secret(&format!("{name}.key"), &key.serialize_pem());
        format!("cert_file: {chain:?}, key_file: {key:?}")
    }

    /// Runs a command with all logs. Returns its lines that are no logs.
    #[track_caller]
    fn run(&self, site: &Site, words: &str, input: &str, code: i32) -> String {
        let mut command =
            site.command(&words.replace("KEYS", self.folder.path().to_str().unwrap()));
        let said = finish(Running::of(command.env("RUST_LOG", "trace")), input, code);
        assert_eq!(self.secrets.iter().find(|secret| said.contains(*secret)), None, "{words}");
        said.lines().filter(|line| line.starts_with("error")).collect()
    }

    /// Takes a line through a new stream, with each command.
    #[track_caller]
    fn assert_work(&self, site: &Site, options: &str) {
        self.run(site, &format!("create URL a --replicas 1 {options}"), "", 0);
        self.run(site, &format!("append a --stream URL {options}"), "line\n", 0);
        self.run(site, &format!("mirror URL b --once {options}"), "", 0);
        self.run(site, &format!("status URL {options}"), "", 0);
        assert_eq!(site.run("cat b", "", 0), "line\n");
    }

    /// Each case has wrong options, and the words of their remedy. Each refusal takes a second.
    fn assert_refused(&self, site: &Site, cases: &[(&str, &str)]) {
        std::thread::scope(|scope| {
            for (options, remedy) in cases {
                scope.spawn(move || {
                    let said = self.run(site, format!("status URL {options}").trim(), "", 1);
                    assert!(said.contains(remedy), "{options}: {said}");
                });
            }
        });
    }
}

type Authority = CertifiedIssuer<'static, rcgen::KeyPair>;

fn of_server() -> CertificateParams {
    CertificateParams::new(["127.0.0.1".into()]).unwrap()
}

fn of_authority(mut params: CertificateParams) -> CertificateParams {
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
}

fn jwt(issuer: &KeyPair, subject: &KeyPair, mut claims: Value) -> String {
    claims["iss"] = issuer.public_key().into();
    claims["sub"] = subject.public_key().into();
    claims["nats"]["version"] = 2.into();
    let header = json!({"typ": "JWT", "alg": "ed25519-nkey"});
    let signed = [header, claims].map(|it| BASE64_URL_SAFE_NO_PAD.encode(it.to_string())).join(".");
    format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(issuer.sign(signed.as_bytes()).unwrap()))
}

/// Returns the `.creds` file of a new user. `expiry` is a Unix time, or 0.
fn credentials(account: &KeyPair, expiry: u64) -> String {
    let user = KeyPair::new_user();
    let limits = json!({"type": "user", "subs": -1, "data": -1, "payload": -1});
    let jwt = jwt(account, &user, json!({"exp": expiry, "nats": limits}));
    let part = |name, text| format!("-----BEGIN {name}-----\n{text}\n------END {name}------");
    part("NATS USER JWT", jwt) + "\n\n" + &part("USER NKEY SEED", user.seed().unwrap())
}

#[test]
fn the_password_comes_from_a_file_or_the_environment_and_no_log_shows_it() {
    let Some(site) = Site::start("authorization { user: clerk, password: sesame }") else { return };
    fs::write(site.root.path().join("secret"), "\u{feff}sesame\r\n").unwrap();
    for (words, variable, code) in [
        ("create nats://clerk@HOST/lines a --replicas 1 --password-file secret", "", 0),
        ("append a --stream nats://clerk@HOST/lines", "sesame", 0),
        ("status nats://clerk:sesame@HOST/lines", "", 0),
        ("status nats://clerk@HOST/lines", "sesame2", 1),
        ("status nats://clerk:sesame@HOST", "", 2),
    ] {
        let mut command = site.command(words);
        command.env("RUST_LOG", "trace").env("MAINSPRING_NATS_PASSWORD", variable);
        let said = finish(Running::of(&mut command), "", code);
        assert!(!said.contains("sesame") && said.contains("CONNECT") == (code < 2), "{said}");
        assert_eq!(said.contains("refuse the login"), code == 1);
    }
}

#[test]
fn a_token() {
    let Some(site) = Site::start("authorization { token: sesame }") else { return };
    let mut keys = Keys::new();
    keys.write_secret("right", "sesame\n");
    keys.write_secret("wrong", "barley\n");
    keys.assert_work(&site, "--token-file KEYS/right");
    finish(Running::of(site.command("status URL").env("MAINSPRING_NATS_TOKEN", "sesame")), "", 0);
    keys.assert_refused(
        &site,
        &[
            ("", "or the token, NKey or credentials file that they demand"),
            ("--token-file KEYS/wrong", "refuse the token"),
            ("--token-file sesame", "--token-file"),
        ],
    );
}

#[test]
fn an_nkey() {
    let user = KeyPair::new_user();
    let settings = format!("authorization {{ users: [{{ nkey: {} }}] }}", user.public_key());
    let Some(site) = Site::start(&settings) else { return };
    let (mut keys, seed) = (Keys::new(), user.seed().unwrap());
    keys.write_secret("right", &format!("{seed}\r\n"));
    keys.write_secret("other", &KeyPair::new_user().seed().unwrap());
    keys.write_secret("damaged", &seed[..50]);
    keys.write_secret("creds", &credentials(&KeyPair::new_account(), 0));
    keys.write("public", &user.public_key());
    keys.assert_work(&site, "--nkey-file KEYS/right");
    // Windows PowerShell redirects an output as UTF-16.
    let marked = format!("\u{feff}{seed}\r\n");
    for bytes_of in [u16::to_le_bytes, u16::to_be_bytes] {
        keys.write("utf-16", &Vec::from_iter(marked.encode_utf16().flat_map(bytes_of)));
        keys.run(&site, "status URL --nkey-file KEYS/utf-16", "", 0);
    }
    // A pipe can be read only once, and a takeover makes a second connection.
    keys.run(&site, "append a --stream URL --nkey-file /dev/stdin", &seed, 0);
    keys.assert_refused(
        &site,
        &[
            ("--nkey-file KEYS/other", "give the seed of a public key that is among their users"),
            ("--nkey-file KEYS/damaged", "copy that file again"),
            ("--nkey-file KEYS/public", "give the file whose key begins with `SU`"),
            ("--nkey-file KEYS/creds", "give it as a credentials file"),
            ("--creds KEYS/right", "give a seed alone as an NKey file"),
            (&format!("--nkey-file {seed}"), "check its path"),
        ],
    );
}

#[test]
fn a_credentials_file() {
    let operator = KeyPair::new_operator();
    let [system, account] = [(); 2].map(|()| KeyPair::new_account());
    let limits = json!({
        "subs": -1, "data": -1, "payload": -1, "conn": -1, "disk_storage": -1, "mem_storage": -1, "streams": -1,
        "consumer": -1,
    });
    let settings = json!({
        "operator": jwt(&operator, &operator, json!({"nats": {"type": "operator"}})),
        "system_account": system.public_key(),
        "resolver": "MEMORY",
        "resolver_preload": {
            system.public_key(): jwt(&operator, &system, json!({"nats": {"type": "account"}})),
            account.public_key(): jwt(&operator, &account, json!({"nats": {"type": "account", "limits": limits}})),
        },
    });
    let lines =
        settings.as_object().unwrap().iter().map(|(key, value)| format!("{key}: {value}\n"));
    let Some(site) = Site::start(&String::from_iter(lines)) else { return };

    let mut keys = Keys::new();
    keys.write_secret("right", &credentials(&account, 0));
    keys.write_secret("expired", &credentials(&account, 1));
    keys.write_secret("foreign", &credentials(&KeyPair::new_account(), 0));
    keys.assert_work(&site, "--credentials-file KEYS/right");
    let content = fs::read_to_string(keys.folder.path().join("right")).unwrap();
    let said = finish(Running::of(site.command("status URL --creds").arg(content)), "", 1);
    assert!(said.contains("check its path") && !said.contains("JWT"), "{said}");
    keys.assert_refused(
        &site,
        &[
            ("", "credentials file that they demand"),
            ("--creds KEYS/expired", "neither expired nor been revoked"),
            ("--creds KEYS/foreign", "of an account that they know"),
            ("--creds KEYS/missing", "check its path"),
        ],
    );
}

#[test]
fn a_client_certificate() {
    let mut keys = Keys::new();
    let key = rcgen::KeyPair::generate().unwrap();
    let authority =
        Authority::self_signed(of_authority(CertificateParams::default()), key).unwrap();
    let roots = keys.write("roots.pem", &authority.pem());
    let server = keys.certificate("server", &of_server(), Some(&authority));
    for (name, user, authority) in [
        ("right", "clerk", Some(&authority)),
        ("stranger", "stranger", Some(&authority)),
        ("foreign", "clerk", None),
    ] {
        let mut params = CertificateParams::default();
        params.subject_alt_names = vec![SanType::DnsName(user.try_into().unwrap())];
        keys.certificate(name, &params, authority);
    }
    let settings = format!(
        "tls {{ {server}, ca_file: {roots:?}, verify_and_map: true }}\nauthorization {{ users: [{{ user: clerk }}] }}"
    );
    let Some(site) = Site::start(&settings) else { return };

    let trust = "--root-certificate KEYS/roots.pem";
    let with =
        |chain, key| format!("{trust} --client-certificate KEYS/{chain} --client-key KEYS/{key}");
    keys.assert_work(&site, &with("right.pem", "right.key"));
    keys.assert_refused(
        &site,
        &[
            (trust, "--client-certificate"),
            (&with("foreign.pem", "foreign.key"), "make it trust the issuer"),
            (&with("stranger.pem", "stranger.key"), "give one that names a user of theirs"),
            (&with("right.pem", "stranger.key"), "certificate and its own key"),
            (&with("right.key", "right.pem"), "certificate and its own key"),
        ],
    );
}

/// The certificate is one of `openssl req -x509`, which calls itself an authority.
#[test]
fn tls_before_the_first_line() {
    let mut keys = Keys::new();
    let server = keys.certificate("server", &of_authority(of_server()), None);
    keys.certificate("other", &of_server(), None);
    let Some(site) = Site::start(&format!("tls {{ {server}, handshake_first: true }}")) else {
        return;
    };
    keys.assert_work(&site, "--tls-first --root-certificate KEYS/server.pem");
    keys.assert_refused(
        &site,
        &[
            (
                "--root-certificate KEYS/server.pem --patience 30s",
                "the server has `handshake_first`",
            ),
            ("--patience 30s", "the server has `handshake_first`"),
            ("--tls-first --root-certificate KEYS/other.pem", "trust that very certificate"),
        ],
    );

    let later = Site::start(&format!("tls {{ {server} }}")).unwrap();
    keys.assert_refused(
        &later,
        &[("--tls-first --root-certificate KEYS/server.pem", "plain text first")],
    );
    let plain = Site::start("").unwrap();
    keys.assert_refused(&plain, &[("--root-certificate KEYS/server.pem", "does not offer it")]);
}

#[test]
fn a_domain_behind_a_leaf_node_also_over_a_restart_of_its_hub() {
    let link = format!("127.0.0.1:{}", free_port());
    let settings =
        format!("jetstream {{ store_dir: $DISK, domain: hub }}\nleafnodes {{ listen: {link:?} }}");
    let Some(mut hub) = Site::start(&settings) else { return };
    let settings = format!(
        "server_name: leaf\njetstream: false\nleafnodes {{ remotes: [{{ url: \"nats://{link}\" }}] }}"
    );
    let root = tempfile::tempdir().unwrap();
    let leaf = Site { cluster: Cluster::start(root.path(), 1, &settings).unwrap(), root };

    let keys = Keys::new();
    keys.assert_work(&leaf, "--domain hub");
    keys.assert_refused(
        &leaf,
        &[
            ("", "the stream's domain is not given"),
            ("--domain other --patience 1s", "no JetStream answers in the domain \"other\""),
            ("--domain a.b", "a domain is one word"),
        ],
    );

    let mut writer = leaf.start_until("append a --stream URL --domain hub --lease 60", "writing");
    let standby = leaf.start_until("append b --stream URL --domain hub", "standing by");
    hub.cluster.servers[0].kill();
    writer.write(b"during\n");
    assert!(leaf.run("status URL --domain hub --patience 2s", "", 1).contains("leaf node's link"));
    hub.cluster.heal().unwrap();
    finish(writer, "", 0);
    finish(standby, "after\n", 0);
    assert_eq!(leaf.run("cat b", "", 0), "line\nduring\nafter\n");
}

#[test]
fn a_login_that_has_worked_waits_for_its_renewed_file() {
    let Some(mut site) = Site::start("authorization { token: sesame }") else { return };
    fs::write(site.root.path().join("token"), "sesame\n").unwrap();
    site.run("create URL a --replicas 1 --token-file token", "", 0);
    let words = "append a --stream URL --token-file token --lease 60";
    let mut writer = site.start_until(words, "writing");
    let standby = site.start_until(&words.replace(" a ", " b "), "standing by");

    site.cluster.servers[0].kill();
    site.cluster.servers[0].replace_setting("sesame", "barley").unwrap();
    site.cluster.heal().unwrap();
    writer.write(b"during\n");
    // A login that has never worked is given up after a second. The others outlast two of these.
    for _ in 0..2 {
        assert!(site.run("status URL --token-file token", "", 1).contains("refuse the token"));
    }
    fs::write(site.root.path().join("token"), "barley\n").unwrap();
    finish(writer, "", 0);
    finish(standby, "after\n", 0);
    assert_eq!(site.run("cat b", "", 0), "during\nafter\n");
}

#[test]
fn a_root_certificate_works_beside_a_bad_file_in_the_store_of_the_system() {
    let mut keys = Keys::new();
    let params = of_authority(CertificateParams::default());
    let authority = Authority::self_signed(params, rcgen::KeyPair::generate().unwrap()).unwrap();
    keys.write("authority.pem", &authority.pem());
    let mut own = of_server();
    own.distinguished_name.push(rcgen::DnType::CommonName, "server");
    let server = keys.certificate("server", &own, Some(&authority));
    let Some(site) = Site::start(&format!("tls {{ {server} }}")) else { return };

    let cut = keys.write("cut.pem", &authority.pem()[..200]);
    let root = keys.folder.path().join("authority.pem");
    let mut command = site.command("create URL a --replicas 1 --root-certificate");
    finish(Running::of(command.arg(root).env("SSL_CERT_FILE", cut)), "", 0);
}

#[test]
#[cfg(target_os = "linux")]
fn a_secret_reaches_another_address_without_tls_only_if_the_user_says_so() {
    if !crate::namespaces::is_in_own_network(&["ip address add 192.0.2.1/32 dev lo"]) {
        return;
    }
    let mut keys = Keys::new();
    keys.write_secret("secret", "open-sesame");
    let tls =
        keys.certificate("server", &CertificateParams::new(["192.0.2.1".into()]).unwrap(), None);
    let at_other_address = |settings: &str| {
        Site::on(|root| Cluster::start_on(root, &[Host::at("192.0.2.1")], settings))
    };

    let token = "authorization { token: open-sesame }";
    let Some(site) = at_other_address(token) else { return };
    keys.assert_refused(&site, &[("--token-file KEYS/secret", "--plain-login")]);
    for login in ["me@HOST/lines --password-file KEYS/secret", "open-sesame@HOST/lines"] {
        let said = keys.run(&site, &format!("status nats://{login}"), "", 1);
        assert!(said.contains("--plain-login"), "{said}");
    }
    keys.assert_work(&site, "--token-file KEYS/secret --plain-login");

    // The server demands TLS, and the URL does not.
    let Some(site) = at_other_address(&format!("{token}\ntls {{ {tls} }}")) else { return };
    let mut create = site.command("create URL a --replicas 1");
    create.env("MAINSPRING_NATS_TOKEN", "open-sesame");
    finish(Running::of(create.env("SSL_CERT_FILE", keys.folder.path().join("server.pem"))), "", 0);
}
