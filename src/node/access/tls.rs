//! Who may talk to a node: TLS 1.3 with certificates on both sides, all signed by the cluster's authority.
//!
//! ```text
//!   Secret ──HKDF──▶ key of the authority ──signs──▶ certificate of this run ──▶ configurations of both sides
//!   PEM files ─────────────────────────────────────▶          "             ──▶          "
//! ```
//!
//! Every node of a cluster derives the same authority from the secret. A node makes a new key for each run.
//!
//! The certificates say that a node belongs to the cluster, not which node it is. So their names do not matter: nodes
//! are dialled by address, and tell their names afterwards.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use ring::hkdf::{HKDF_SHA256, KeyType, Salt};
use ring::rand::{SecureRandom, SystemRandom};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{DigitallySignedStruct, RootCertStore, SignatureScheme};

use crate::base::tls::{certificates, provider};

/// The protocol, with its major version. A node that speaks another one is refused by TLS.
const PROTOCOL: &[u8] = b"mainspring/1";

/// What all nodes of a cluster know, and no other program: 256 random bits.
///
/// As text it is 64 hexadecimal digits, which `mainspring secret` prints, too. A text of your own choice is refused:
/// every caller is shown a certificate, from which a short secret could be guessed.
///
/// ```
/// use mainspring::node::Secret;
/// let secret = Secret::generate();
/// assert_eq!(secret.to_string().parse(), Ok(secret));
/// assert!("swordfish".parse::<Secret>().is_err());
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Secret([u8; 32]);

impl Secret {
    /// Makes a new secret.
    ///
    /// # Panics
    ///
    /// If the system has no random numbers.
    pub fn generate() -> Self {
        let mut bytes = [0; 32];
        SystemRandom::new().fill(&mut bytes).expect("the system has random numbers");
        Self(bytes)
    }
}

/// The secret itself. Take care where it goes.
impl fmt::Display for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Does not show the secret.
impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// A text is no [`Secret`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SecretError;

impl fmt::Display for SecretError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a secret has 64 hexadecimal digits; `mainspring secret` makes one")
    }
}

impl std::error::Error for SecretError {}

impl FromStr for Secret {
    type Err = SecretError;

    fn from_str(text: &str) -> Result<Self, SecretError> {
        let text = text.trim().as_bytes();
        let digit = |byte: u8| char::from(byte).to_digit(16).ok_or(SecretError);
        if text.len() != 64 {
            return Err(SecretError);
        }
        let mut bytes = [0; 32];
        for (byte, pair) in bytes.iter_mut().zip(text.chunks_exact(2)) {
            *byte = (digit(pair[0])? * 16 + digit(pair[1])?) as u8;
        }
        Ok(Self(bytes))
    }
}

/// The files of a certificate that others have signed, in the PEM format.
#[derive(Clone, Debug)]
pub(in crate::node) struct CertificateFiles {
    pub(in crate::node) certificate: PathBuf,
    pub(in crate::node) key: PathBuf,
    pub(in crate::node) authority: PathBuf,
}

/// Why there are no credentials.
#[derive(Debug)]
pub(in crate::node) enum CredentialsError {
    /// A file cannot be read, or has not what it should have.
    File(PathBuf, pem::Error),
    /// The certificate does not fit the key, or the authority is none.
    Invalid(String),
}

/// A certificate of this node, its key, and the authorities that it trusts.
pub(in crate::node) struct Credentials {
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    roots: Arc<RootCertStore>,
}

impl Credentials {
    pub(in crate::node) fn from_secret(secret: &Secret) -> Result<Self, CredentialsError> {
        let made = make_certificate(secret).map_err(|error| invalid(&error))?;
        let (certificate, key, authority) = made;
        let mut roots = RootCertStore::empty();
        roots.add(authority).map_err(|error| invalid(&error))?;
        Ok(Self { chain: vec![certificate], key, roots: Arc::new(roots) })
    }

    pub(in crate::node) fn from_files(files: &CertificateFiles) -> Result<Self, CredentialsError> {
        let read = |path: &Path| certificates(CertificateDer::pem_file_iter(path)?);
        let in_file = |path: &PathBuf| {
            let path = path.clone();
            move |error| CredentialsError::File(path, error)
        };
        let chain = read(&files.certificate).map_err(in_file(&files.certificate))?;
        let key = PrivateKeyDer::from_pem_file(&files.key).map_err(in_file(&files.key))?;
        let mut roots = RootCertStore::empty();
        for authority in read(&files.authority).map_err(in_file(&files.authority))? {
            roots.add(authority).map_err(|error| invalid(&error))?;
        }
        Ok(Self { chain, key, roots: Arc::new(roots) })
    }

    /// The configurations for connections that others open, and for those that this node opens.
    pub(in crate::node) fn into_configs(
        self,
    ) -> Result<(quinn::ServerConfig, quinn::ClientConfig), CredentialsError> {
        let Self { chain, key, roots } = self;
        let provider = Arc::new(provider());
        let server = || -> Result<_, Box<dyn std::error::Error>> {
            let verifier =
                WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
            let mut tls = rustls::ServerConfig::builder_with_provider(provider.clone())
                .with_protocol_versions(&[&rustls::version::TLS13])?
                .with_client_cert_verifier(verifier.build()?)
                .with_single_cert(chain.clone(), key.clone_key())?;
            tls.alpn_protocols = vec![PROTOCOL.to_vec()];
            Ok(quinn::ServerConfig::with_crypto(Arc::new(QuicServerConfig::try_from(tls)?)))
        };
        let client = || -> Result<_, Box<dyn std::error::Error>> {
            let algorithms = provider.signature_verification_algorithms;
            let verifier = Arc::new(AnyName { roots: roots.clone(), algorithms });
            let mut tls = rustls::ClientConfig::builder_with_provider(provider.clone())
                .with_protocol_versions(&[&rustls::version::TLS13])?
                .dangerous() // only the name is not checked
                .with_custom_certificate_verifier(verifier)
                .with_client_auth_cert(chain.clone(), key.clone_key())?;
            tls.alpn_protocols = vec![PROTOCOL.to_vec()];
            Ok(quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls)?)))
        };
        Ok((
            server().map_err(|error| invalid(&*error))?,
            client().map_err(|error| invalid(&*error))?,
        ))
    }
}

fn invalid(error: &dyn std::error::Error) -> CredentialsError {
    CredentialsError::Invalid(error.to_string())
}

/// What comes before the 32 bytes of an Ed25519 key in the format PKCS #8.
const ED25519_IN_PKCS8: [u8; 16] =
    *b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// Returns a certificate for a new key, this key, and the certificate of the authority.
type Made = (CertificateDer<'static>, PrivateKeyDer<'static>, CertificateDer<'static>);

fn make_certificate(secret: &Secret) -> Result<Made, rcgen::Error> {
    use rcgen::{
        BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
        KeyPair, PKCS_ED25519, date_time_ymd,
    };
    struct Len;
    impl KeyType for Len {
        fn len(&self) -> usize {
            32
        }
    }
    let expand = |purpose: &[u8], out: &mut [u8; 32]| {
        let salt = Salt::new(HKDF_SHA256, b"mainspring/1");
        let filled = salt.extract(&secret.0).expand(&[purpose], Len).and_then(|key| key.fill(out));
        filled.expect("HKDF can make 32 bytes");
    };
    let mut seed = [0; 32];
    expand(b"key of the authority", &mut seed);
    let key = [&ED25519_IN_PKCS8[..], &seed].concat();
    let key = KeyPair::from_pkcs8_der_and_sign_algo(&PrivatePkcs8KeyDer::from(key), &PKCS_ED25519)?;

    // The name differs for each secret, so that TLS says "unknown authority" where it could say "bad signature".
    let mut name = [0; 32];
    expand(b"name of the authority", &mut name);
    let name: String = name[..8].iter().map(|byte| format!("{byte:02x}")).collect();
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    authority.serial_number = Some(1_u64.into());
    authority.distinguished_name.push(DnType::CommonName, format!("mainspring {name}"));
    // A cluster ends when its secret is replaced, not on a day that everybody has forgotten.
    (authority.not_before, authority.not_after) =
        (date_time_ymd(2020, 1, 1), date_time_ymd(2120, 1, 1));
    let root = authority.self_signed(&key)?;

    let own_key = KeyPair::generate_for(&PKCS_ED25519)?;
    let mut own = CertificateParams::new(vec!["node.mainspring".to_owned()])?;
    own.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    (own.not_before, own.not_after) = (authority.not_before, authority.not_after);
    let signed = own.signed_by(&own_key, &Issuer::new(authority, key))?;
    let own_key = PrivatePkcs8KeyDer::from(own_key.serialize_der());
    Ok((signed.der().clone(), own_key.into(), root.der().clone()))
}

/// Accepts each server that the authority has signed, whatever its name.
#[derive(Debug)]
struct AnyName {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyName {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let certificate = ParsedCertificate::try_from(end_entity)?;
        let (roots, algorithms) = (&self.roots, self.algorithms.all);
        verify_server_cert_signed_by_trust_anchor(
            &certificate,
            roots,
            intermediates,
            now,
            algorithms,
        )?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(rustls::PeerIncompatible::Tls12NotOffered.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
