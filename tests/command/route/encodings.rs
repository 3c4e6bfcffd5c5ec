//! However a text is saved, it has the keys of the clean file. Anything else is named.

use std::io::{BufRead, BufReader, Read, Write};

use flate2::Compression;
use flate2::read::GzEncoder;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};

use super::workspace::{AssertStatus, Workspace, lines, start};

const CRLF: &str = "anna 1\r\nanna 2\r\nben 3\r\n";

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packed = Vec::new();
    GzEncoder::new(bytes, Compression::fast()).read_to_end(&mut packed).unwrap();
    packed
}

fn zstd(bytes: &[u8]) -> Vec<u8> {
    compress_to_vec(bytes, CompressionLevel::Fastest)
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn marks_utf16_and_compression_change_no_output() {
    let workspace = Workspace::new();
    for clean in [CRLF.to_owned(), lines("ü😀", 4000)] {
        let marked = format!("\u{feff}{clean}");
        let (front, back) = clean.as_bytes().split_at(11);
        let forms = [
            marked.clone().into_bytes(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
            utf16(&clean, u16::to_le_bytes),
            utf16(&clean, u16::to_be_bytes),
            gzip(clean.as_bytes()),
            gzip(&utf16(&marked, u16::to_le_bytes)),
            [gzip(front), gzip(back)].concat(),
            [zstd(front), b"\x50\x2a\x4d\x18\x01\0\0\0x".to_vec(), zstd(back)].concat(),
        ];
        let expected = workspace.parts("-n 8 -k 1", &clean);
        for (nth, form) in forms.iter().enumerate() {
            assert!(workspace.parts("-n 8 -k 1", form) == expected, "form {nth}");
            let piped = workspace.shell("cat in | route --format plain").succeeds();
            assert!(piped.stdout == clean.as_bytes(), "form {nth}");
        }
    }
}

#[test]
fn only_json_leaves_out_the_cr() {
    let workspace = Workspace::new();
    for options in ["-n 8 -k 1 --format json", "-n 8 -k 2 --format json"] {
        let parts = workspace.parts(options, CRLF);
        assert_eq!(parts, workspace.parts(options, CRLF.replace('\r', "")));
        assert!(parts.concat().contains(r#""text":"anna 1""#));
    }
    assert_eq!(workspace.parts("--format plain", CRLF), [CRLF]);
}

#[test]
fn damaged_data_is_an_error_that_names_the_file() {
    let workspace = Workspace::new();
    let text = CRLF.as_bytes();
    let mut changed = zstd(text);
    *changed.last_mut().unwrap() ^= 1;
    for (bytes, message) in [
        (&gzip(text)[..20], "in: cannot be read as gzip"),
        (&zstd(text)[..20], "in: cannot be read as zstd"),
        (&changed, "the checksum is wrong"),
        (b"\xff\xfea\0\n\0b", "in: cannot be read as UTF-16LE"),
        (&(0..5).fold(text.to_vec(), |bytes, _| gzip(&bytes)), "packed more than 4 times"),
    ] {
        workspace.write("in", bytes);
        workspace.shell("route in").fails(1, message);
    }
}

#[test]
fn what_is_not_text_is_refused_or_warned_of() {
    let workspace = Workspace::new();
    for bytes in [&b"\x7fELF\x02\0\0\n"[..], b"PK\x03\x04", b"\xff\xfe\0\0", &gzip(b"\0\0\0")] {
        workspace.write("in", bytes);
        for option in ["--csv", "--tsv", "--exec 'touch started'", "--format plain"] {
            workspace.shell(&format!("route {option} in")).fails(1, "in: is not text");
        }
        assert!(!workspace.shell("route in").warns("in: is not text").stdout.is_empty());
    }
    assert!(!workspace.path("started").exists());
    workspace.shell(r"printf 'a\rb\r' | route --format plain").fails(1, "CR alone");
}

#[test]
fn latin1_is_text_and_keeps_its_bytes() {
    let workspace = Workspace::new();
    workspace.parts("--format plain -k 1", b"K\xf6ln 1\n");
    assert_eq!(workspace.read("out/receiver-0001.txt"), b"K\xf6ln 1\n");
    workspace.shell("echo Köln 2 | route -k 1 in -").warns("some keys are UTF-8");
}

#[test]
fn a_compressed_pipe_that_pauses_blocks_no_other_input() {
    let workspace = Workspace::new();
    workspace.write("a", lines("a", 50_000));
    for pause in [1, 12] {
        let mut child = start(&mut workspace.script("route --format plain - a"));
        let (mut stdin, packed) = (child.stdin.take().unwrap(), gzip(b"late\n"));
        let mut stdout = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        stdin.write_all(&packed[..pause]).unwrap();
        assert!(stdout.nth(49_999).unwrap().starts_with("a 49999 "));
        stdin.write_all(&packed[pause..]).unwrap();
        drop(stdin);
        assert_eq!(stdout.next().unwrap(), "late");
        assert!(child.wait().unwrap().success());
    }
}

#[test]
fn joined_files_are_not_misread_silently() {
    let workspace = Workspace::new();
    workspace.write("in", "\u{feff}a,b\n1,2\n");
    workspace.shell("cat in in | route -k 1").warns("a key begins with a byte order mark");
    workspace.shell("cat in in | route --csv -k b").warns("line 3 repeats the header");
    workspace.write("in", [lines("a", 1000).into_bytes(), utf16(CRLF, u16::to_le_bytes)].concat());
    workspace.shell("route --format plain -k 1 in").warns("in: begins as text, but has NUL");
}
