//! However a text is saved, it has the keys of the clean file. Anything else is named.

use std::io::{BufRead, BufReader, Read, Write};

use flate2::Compression;
use flate2::read::GzEncoder;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};

use super::workspace::{AssertStatus, Workspace, lines, rows_in, start};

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

fn behind_zeros(zeros: usize, bytes: impl AsRef<[u8]>) -> Vec<u8> {
    [&vec![0; zeros], bytes.as_ref()].concat()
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
            gzip(clean.as_bytes()),
            gzip(&utf16(&marked, u16::to_le_bytes)),
            [gzip(front), gzip(back)].concat(),
            [gzip(clean.as_bytes()), vec![0]].concat(),
            [gzip(front), vec![0; 512], gzip(back), vec![0; 200_000]].concat(),
            [zstd(front), vec![0; 3], zstd(back), vec![0; 512]].concat(),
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
fn the_option_names_the_encoding_of_each_input_without_a_mark() {
    let workspace = Workspace::new();
    let clean = lines("Köln€", 2000);
    let (latin, ..) = encoding_rs::WINDOWS_1252.encode(&clean);
    for (encoding, form) in [
        ("utf-16le", utf16(&clean, u16::to_le_bytes)),
        ("UTF-16BE", utf16(&clean, u16::to_be_bytes)),
        ("utf-16le", gzip(&utf16(&clean, u16::to_le_bytes))),
        ("windows-1252", latin.to_vec()),
        ("windows-1252", format!("\u{feff}{clean}").into_bytes()),
        ("utf-8", utf16(&format!("\u{feff}{clean}"), u16::to_be_bytes)),
    ] {
        let parts = workspace.parts(&format!("--format plain --encoding {encoding}"), form);
        assert!(parts == [&*clean], "{encoding}");
    }
    for order in [u16::to_le_bytes, u16::to_be_bytes] {
        workspace.write("in", utf16(&clean, order));
        workspace.shell("route in").fails(1, "give --encoding utf-16le");
    }
    for other in [utf16("a 1\nb 2\n", u16::to_be_bytes), b"a 1\nb 2\n".to_vec()] {
        workspace.write("in", other);
        workspace.shell("route --encoding utf-16le in").fails(1, "check --encoding");
    }
    workspace.shell("tar czf all in; route all").fails(1, "it is a tar archive");
    for hole in [5000, 4096] {
        workspace.write("in", behind_zeros(hole, utf16(&clean, u16::to_be_bytes)));
        let run = workspace.shell("route --format plain --encoding utf-16be in");
        assert!(run.warns(&format!("a hole of {hole} NUL")).stdout == clean.as_bytes());
    }
    workspace.write("in", b"a\n\x81 b\n");
    workspace.shell("route --encoding shift_jis in").fails(1, "in: cannot be read as Shift_JIS");
    workspace.shell("route --encoding klingon in").fails(2, "give an encoding such as");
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
        (&[&gzip(text)[..20], &[0; 512]].concat(), "in: cannot be read as gzip"),
        (&[gzip(text), behind_zeros(512, CRLF)].concat(), "in: cannot be read as gzip"),
        (&zstd(text)[..20], "in: cannot be read as zstd"),
        (&changed, "the checksum is wrong"),
        (b"\xff\xfea\0\n\0b", "in: cannot be read as UTF-16LE"),
        (&(0..5).fold(text.to_vec(), |bytes, _| gzip(&bytes)), "packed more than 4 times"),
    ] {
        workspace.write("in", bytes);
        workspace.shell("route in").fails(1, message);
    }
    // Here the zeros become text before the checksum is read.
    workspace.write("in", [&zstd(text)[..20], &[0; 512]].concat());
    workspace.shell("route in").fails(1, "in: is not text");
    workspace.shell("route --encoding utf-8 in").fails(1, "in: cannot be read as zstd");
}

#[test]
fn what_is_not_text_is_refused_before_an_output_changes() {
    let workspace = Workspace::new();
    let earlier = workspace.parts("", "a\n");
    workspace.write("good", "b\n");
    for bytes in [&b"\x7fELF\x02\0\0\n"[..], b"PK\x03\x04", b"\xff\xfe\0\0", &gzip(b"\0\0\0")] {
        workspace.write("in", bytes);
        for option in ["--csv", "--exec 'touch started'", "--format plain", "", "-f -o out"] {
            workspace.shell(&format!("route {option} good in")).fails(1, "in: is not text");
        }
        workspace.shell("cat in | route -f -o out").fails(1, "standard input: is not text");
    }
    assert_eq!(workspace.texts("out"), earlier);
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

#[test]
fn a_hole_at_the_start_changes_no_output() {
    let workspace = Workspace::new();
    let clean = lines("Köln😀", 400);
    let expected = workspace.parts("-n 8 -k 1,2", &clean);
    let plain = [1, 2, 5, 4090, 4096, 70_001].map(|hole| (hole, behind_zeros(hole, &clean)));
    let encoded = [
        (5001, behind_zeros(5001, utf16(&format!("\u{feff}{clean}"), u16::to_le_bytes))),
        (4095, behind_zeros(4095, format!("\u{feff}{clean}"))),
        (4095, behind_zeros(4095, gzip(clean.as_bytes()))),
        (70_001, gzip(&behind_zeros(70_001, &clean))),
    ];
    for (nth, (hole, form)) in plain.into_iter().chain(encoded).enumerate() {
        workspace.write("in", form);
        let warning = format!("in: begins with a hole of {hole} NUL");
        workspace.shell("route -f -o out -n 8 -k 1,2 --max-line 1KiB in").warns(&warning);
        assert!(workspace.texts("out") == expected, "form {nth}");
        let piped = workspace.shell("cat in | route --format plain").succeeds();
        assert!(piped.stdout == clean.as_bytes(), "form {nth}");
    }

    for (options, text) in [("--csv -k id", "id,n\n1,2\n"), ("--jsonl -k id", "{\"id\":1}")] {
        workspace.write("in", behind_zeros(5000, text));
        let printed = workspace.shell(&format!("route {options} in")).succeeds().stdout;
        assert_eq!(printed.trim_ascii_end(), text.trim_end().as_bytes());
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_hole_larger_than_the_memory_is_skipped() {
    use std::fs::File;
    use std::os::unix::fs::FileExt;

    let workspace = Workspace::new();
    File::create(workspace.path("in")).unwrap().write_all_at(CRLF.as_bytes(), 1 << 40).unwrap();
    let run = workspace.shell("route --format plain in").warns("a hole of 1099511627776 NUL");
    assert_eq!(run.stdout, CRLF.as_bytes());
}

#[test]
fn a_line_behind_a_hole_does_not_wait_for_more_input() {
    let workspace = Workspace::new();
    let mut child = start(&mut workspace.script("route --format plain"));
    let mut stdin = child.stdin.take().unwrap();
    let mut stdout = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    stdin.write_all(&behind_zeros(20 << 20, "first\n")).unwrap();
    assert_eq!(stdout.next().unwrap(), "first");
    drop(stdin);
    assert!(child.wait().unwrap().success());
}

#[test]
fn binary_data_that_begins_with_nul_bytes_is_not_text_and_passes_whole_as_utf8() {
    let workspace = Workspace::new();
    for bytes in [
        behind_zeros(10_000, ""),
        behind_zeros(3, b"\x18ftypmp42\0\0\0\0\n"),
        behind_zeros(3, b"a\0\0\0\n"),
        behind_zeros(2, b"\xfe\xff\0\0\0a"),
        behind_zeros(4090, b"disk\nimage\0\x02"),
        behind_zeros(100_001, b"\x01CD001\x01\0"),
    ] {
        workspace.write("in", &bytes);
        workspace.shell("route --format plain in").fails(1, "in: is not text");
        let rows = rows_in(&workspace.shell("route --encoding utf-8 in").succeeds().stdout, 1);
        let read = Vec::from_iter(rows.into_iter().map(|row| row.text)).join(&b'\n');
        assert!(read == bytes.trim_suffix(b"\n"));
    }
    workspace.shell("route --format plain /dev/zero").fails(1, "is not text");
}
