//! The certificates of a node that has secrets. Every node derives the same authority from a secret.
//!
//! ```text
//!   one secret    authority ──signs──▶ node
//!
//!   two secrets   authority 1 ──signs──▶ ╮
//!                                        ├ intermediate ──signs──▶ node
//!                 authority 2 ──signs──▶ ╯
//! ```
//!
//! A node with two secrets shows both certificates of the intermediate, so either authority is enough to verify it.
//! The node makes the keys of the intermediate and of itself at random. One authority must not sign the other: that
//! certificate would admit the holders of the old secret for ever.

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    PKCS_ED25519, date_time_ymd,
};
use ring::hkdf::{HKDF_SHA256, Salt};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

use super::secret::{Secret, Secrets};

/// What comes before the 32 bytes of an Ed25519 key in the format PKCS #8.
const ED25519_IN_PKCS8: [u8; 16] =
    *b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

pub(super) struct Derived {
    /// The node's certificate comes first.
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) key: PrivateKeyDer<'static>,
    pub(super) authorities: Vec<CertificateDer<'static>>,
}

pub(super) fn derive(secrets: &Secrets) -> Result<Derived, rcgen::Error> {
    let (root, mut issuer) = authority(&secrets.first)?;
    let mut authorities = vec![root];
    let mut chain = Vec::new();

    if let Some(second) = &secrets.second {
        let (root, other_issuer) = authority(second)?;
        authorities.push(root);

        let key = KeyPair::generate_for(&PKCS_ED25519)?;
        let intermediate = authority_params("mainspring intermediate");
        for signer in [&issuer, &other_issuer] {
            chain.push(intermediate.signed_by(&key, signer)?.into());
        }
        issuer = Issuer::new(intermediate, key);
    }

    let key = KeyPair::generate_for(&PKCS_ED25519)?;
    let mut own = lasting(CertificateParams::new(["node.mainspring".to_owned()])?);
    own.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    chain.insert(0, own.signed_by(&key, &issuer)?.into());

    let key = PrivatePkcs8KeyDer::from(key.serialize_der()).into();
    Ok(Derived { chain, key, authorities })
}

/// Returns the certificate of a secret's authority, and what signs in its name.
fn authority(
    secret: &Secret,
) -> Result<(CertificateDer<'static>, Issuer<'static, KeyPair>), rcgen::Error> {
    let key = [&ED25519_IN_PKCS8[..], &expand(secret, b"key of the authority")].concat();
    let key = KeyPair::from_pkcs8_der_and_sign_algo(&PrivatePkcs8KeyDer::from(key), &PKCS_ED25519)?;

    // The name differs for each secret, so that TLS says "unknown authority" where it could say "bad signature".
    let name = expand(secret, b"name of the authority");
    let params = authority_params(&format!("mainspring {}", hex::encode(&name[..8])));
    Ok((params.self_signed(&key)?.into(), Issuer::new(params, key)))
}

fn authority_params(name: &str) -> CertificateParams {
    let mut params = lasting(CertificateParams::default());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

/// A cluster ends when its secret is replaced, not on a day that everybody has forgotten.
fn lasting(mut params: CertificateParams) -> CertificateParams {
    params.not_before = date_time_ymd(2020, 1, 1);
    params.not_after = date_time_ymd(2120, 1, 1);
    params
}

fn expand(secret: &Secret, purpose: &[u8]) -> [u8; 32] {
    let mut bytes = [0; 32];
    let key = Salt::new(HKDF_SHA256, b"mainspring/1").extract(&secret.0);
    // The algorithm stands for the length of its hash.
    let filled = key.expand(&[purpose], HKDF_SHA256).and_then(|it| it.fill(&mut bytes));
    filled.expect("HKDF can make 32 bytes");
    bytes
}
