//! `--csv` and `--tsv`: a record stays whole, its key is the value of its fields, and every output has the header.

use super::workspace::{AssertStatus, Workspace, text};

const ORDERS: &str = "id,customer,amount\n1,anna,3.50\n2,ben,4.00\n3,anna,1.25\n4,cem,9.00\n";
const SEMICOLONS: &str = "id;customer;amount\n1;anna;3,50\n2;ben;4,00\n3;anna;1,25\n";

/// Checks that each record is in the output that its key selects as a line of its own.
fn assert_keys(options: &str, header: &str, records: &[(&str, &str)]) {
    let workspace = Workspace::new();
    let keys: String = records.iter().map(|(key, _)| format!("{key}\n")).collect();
    workspace.parts("-n 8 -k 1 -d '#'", keys);
    let (mut input, mut expected) = (header.to_owned(), vec![header.to_owned(); 8]);
    for (row, (_, record)) in workspace.rows("out").iter().zip(records) {
        input += record;
        expected[row.output - 1] += record;
    }
    assert_eq!(workspace.parts(&format!("-n 8 {options}"), input), expected);
}

#[test]
fn quotes_hide_separators_and_are_no_part_of_a_key() {
    let records = [
        ("Köln", "\"Müller, Anna\",Köln,a\n"),
        ("Köln", "Ben,Köln,b\n"),
        ("Köln", "\"Smith, Zoe\",Köln,c\n"),
        ("Bonn", "Ida,Bonn,d\n"),
        ("Bonn", "5\" disk,\"Bonn\",e\n"),
        ("a\"b", ",\"a\"\"b\",\n"),
        ("", "\n"),
        ("", ",,\n"),
    ];
    assert_keys("--csv -k 2", "", &records);
}

#[test]
fn a_record_with_line_breaks_stays_whole() {
    let long = format!("cem,\"{}\"\n", "a \"\"line\"\",\r\n".repeat(20_000));
    let short = [
        ("anna", "anna,\"first line\nsecond line\"\n"),
        ("ben", "ben,short\n"),
        ("anna", "anna,again\n"),
    ];
    assert_keys("--csv -k customer", "customer,note\n", &short);
    let many = [&short.repeat(3000)[..], &[("cem", &long)], &short].concat();
    assert_keys("--csv -k customer --memory 64K", "customer,note\n", &many);
}

#[test]
fn every_output_begins_with_the_header() {
    let workspace = Workspace::new();
    let parts = workspace.parts("--csv -n 2 -k customer --format plain", ORDERS);
    assert!(parts.iter().all(|part| part.starts_with("id,customer,amount\n")));
    assert!(parts.iter().any(|part| part.matches("anna").count() == 2));
    assert!(workspace.path("out/receiver-0002.csv").exists());
    assert_eq!(workspace.parts("--csv -n 2 -k 2 --header", ORDERS), parts);
    assert_eq!(text(&workspace.shell("cat in | route --csv -n 4 -k id").succeeds().stdout), ORDERS);
    assert_eq!(workspace.parts("--csv -n 2 -k a", "a,b"), ["a,b\n"; 2]);
    let numbered = workspace.parts("--csv -k a --format tsv", "a\n\"1\n2\"\n3");
    assert_eq!(numbered, ["0\tin\t1\ta\n1\tin\t2\t\"1\n2\"\n2\tin\t4\t3\n"]);
}

#[test]
fn separators_and_line_ends_change_no_key() {
    for (option, c) in [("--csv", ';'), ("--csv", '|'), ("--tsv", '\t'), ("--csv -d :", ':')] {
        for end in ["\n", "\r\n", "\r\r\n"] {
            let [header, anna, ben] = [("sum", " Name"), ("3,50", "anna"), ("", "\"ben\"")]
                .map(|(sum, name)| format!("{sum}{c}{name}{end}"));
            assert_keys(&format!("{option} -k name"), &header, &[("anna", &anna), ("ben", &ben)]);
        }
    }
    let parts = Workspace::new().parts("--csv -n 4 -k customer", SEMICOLONS);
    assert!(parts.iter().any(|part| part.matches("anna").count() == 2));
}

#[test]
fn decimal_commas_do_not_hide_a_wrong_delimiter() {
    let workspace = Workspace::new();
    workspace.write("in", SEMICOLONS);
    let run = workspace.shell("route -d , -n 4 -k 2 in");
    run.warns("no second field").warns("`id;customer;amount`");
}

#[test]
fn several_columns_make_one_key() {
    let records = [("ab\x1fc", "c,1,ab\n"), ("a\x1fbc", "bc,2,a\n"), ("\x1fx", "x,3,\n")];
    assert_keys("--csv -k region,1", "customer,id,region\n", &records);
    assert_keys("-d , -k 3,1 --format plain", "", &records);
}

#[test]
fn what_spreadsheets_add_to_a_table_changes_no_output() {
    let workspace = Workspace::new();
    let options = "--csv -n 8 -k customer";
    let clean = workspace.parts(options, ORDERS);
    for above in ["\u{feff}", "sep=,\r\n", "\n\r\n", ",,\n"] {
        assert_eq!(workspace.parts(options, format!("{above}{ORDERS}")), clean);
    }
    assert_eq!(workspace.parts(options, ORDERS.replace('\n', "\r")), clean);
    let titled = format!("Orders,,\n{ORDERS}");
    assert_eq!(workspace.parts(&format!("{options} --skip 1"), titled), clean);
    let run = workspace.shell("route --csv -k customer in");
    run.fails(1, "in: no column `customer` in the header `Orders,,`");
    workspace.shell("route --csv --header -k 2 in").warns("looks like a title");
}

#[test]
fn an_equal_header_is_dropped_and_another_is_an_error() {
    let workspace = Workspace::new();
    workspace.write("a", "id,größe\n1,x\n");
    workspace.write("b", b"\"id\",gr\xf6\xdfe\r\n2,y\r\n");
    workspace.write("c", "größe,id\nz,3\n");
    let run = workspace.shell(": > empty; route --csv -k größe --in-order empty a b").succeeds();
    assert_eq!(text(&run.stdout), "id,größe\n1,x\n2,y\r\n");
    let run = workspace.shell("route --csv -k id a b c");
    assert!(run.fails(1, "c: the header `größe,id` differs").stdout.is_empty());
    workspace.shell("cat c | route --csv -k id --in-order a -").fails(1, "input: the header");
}

#[test]
fn a_table_that_may_be_misread_is_reported() {
    let workspace = Workspace::new();
    for (table, options, code, message) in [
        ("a,b\n1,\"x\n2,y\n", "-k a", 1, "line 2: a quote opens"),
        ("a,b\n1,\"x\n2,\"y\n3,z\n", "-k a", 1, "line 2: a quote opens"),
        ("a,b\n1,\"x\n2,y\n3,z\n", "-k a --max-line 5", 1, "a closing quote may be missing"),
        ("a,a\n", "-k a", 1, "several columns are called `a`"),
        ("a,b\n", "-k 3 --header", 1, "no column 3"),
        ("a,b\n1,5,x\n", "-k b", 0, "line 2 has 3 field(s)"),
        ("a, b\n1, x\n", "-k b", 0, "line 2: the spaces around ` x` count"),
        ("Who,,What,\na,b,c,d\n", "-k 2 --header", 0, "looks like a title"),
        ("anna,1\n", "-k 1 -d ';'", 0, "is not certain"),
        ("anna;3,50\n", "-k 1", 0, "is not certain"),
    ] {
        workspace.write("in", table);
        workspace.shell(&format!("route --csv {options} in")).fails(code, message);
    }
}

#[test]
fn a_line_break_in_the_header_is_not_the_line_end_of_the_table() {
    let workspace = Workspace::new();
    for (inner, end) in [('\n', '\r'), ('\r', '\n')] {
        let header = format!("id,\"net{inner}sum\"");
        let parts =
            workspace.parts("--csv --header -n 2", format!("{header}{end}1,a{end}2,b{end}"));
        assert_eq!(parts, [format!("{header}\n1,a\n"), format!("{header}\n2,b\n")]);
    }
}

#[test]
fn a_cr_is_no_declared_separator() {
    let workspace = Workspace::new();
    assert_eq!(workspace.parts("--csv --skip 1 -k b", "sep=\r\na,b\r\n"), ["a,b\r\n"]);
}

#[test]
fn quotes_can_be_ordinary_text() {
    let workspace = Workspace::new();
    let parts = workspace.parts("--tsv --header --no-quotes -n 2", "a\tb\n1\t\"x\n2\t5\"\n");
    assert_eq!(parts, ["a\tb\n1\t\"x\n", "a\tb\n2\t5\"\n"]);
    workspace.shell("route --tsv -k a in").warns("line 2: quotes join");
}

#[test]
fn a_key_that_is_not_read_as_meant_gets_a_hint() {
    let workspace = Workspace::new();
    workspace.write("in.csv", "name,2024\nanna,1\n");
    workspace.shell("route -k 1 in.csv").warns("give --csv");
    workspace.shell("route --csv --header -k 2024 in.csv").fails(1, "the column's position");
}
