//! Files as people and spreadsheets save them give the same runs, or a message with the line, the value and the fix.

mod declared;

use clap::Parser;
use holdfast::Attribute;
use holdfast_proto::shape::Shape;

use super::{Layout, encoding, plan::Plan};

const INVOICE: &str = r#"{"type":["object","array"],"required":["amount","customer_no","name"],"properties":{
    "customer_no":{"type":["string"]},"name":{"type":["string"]},"amount":{"type":["number"]},
    "copies":{"type":["integer","null"],"minimum":0,"maximum":255},"paid":{"type":["boolean"]},"due":{"type":["string"]},
    "plan":{"type":["string","object"],"x-words":["free","pro"]},"tags":{"type":["array"]},
    "address":{"type":["object"],"required":["zip"],"properties":{"zip":{"type":["string"]}}}}}"#;

const HEADER: &str = "id,customer_no,name,amount";
const PLAIN: &str = "id,customer_no,name,amount\na1,007,Zoë,1234.50\na2,8,\"Lee, Jo\",3\n";
const RUNS: [&str; 2] = [
    r#"a1 {"amount":1234.50,"customer_no":"007","name":"Zoë"}"#,
    r#"a2 {"amount":3,"customer_no":"8","name":"Lee, Jo"}"#,
];

#[derive(Parser)]
struct Flags {
    #[command(flatten)]
    layout: Layout,
}

fn read_as(shape: &str, file: impl AsRef<[u8]>, flags: &str) -> Result<Plan, String> {
    let arguments = ["start"].into_iter().chain(flags.split_whitespace());
    let layout = Flags::try_parse_from(arguments).unwrap().layout;
    let text = encoding::decode(file.as_ref(), layout.encoding)?;
    Plan::read(&text, &layout, &Shape::parse(shape))
}

fn read(file: impl AsRef<[u8]>, flags: &str) -> Result<Plan, String> {
    read_as(INVOICE, file, flags)
}

fn runs(plan: &Plan) -> Vec<String> {
    let rows = plan.rows.iter();
    rows.map(|row| format!("{} {}", row.id, row.input))
        .collect()
}

fn refusals(plan: &Plan) -> Vec<String> {
    let refused = plan.refused.iter();
    refused
        .map(|row| format!("{}: {}", row.line, row.why))
        .collect()
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn a_table_gives_the_same_runs_however_a_spreadsheet_has_saved_it() {
    let german = "ID;Customer No;NAME;Amount\na1;007;Zoë;1.234,50\na2;8;Lee, Jo;3\n";
    let texts = [
        PLAIN.to_owned(),
        format!("\u{feff}{PLAIN}"),
        PLAIN.replace('\n', "\r\n"),
        PLAIN.replace('\n', "\r"),
        PLAIN.replace('\n', "\n\n,,,\n"),
        PLAIN.replace('\n', ",,\n"),
        PLAIN.trim_end().to_owned(),
        PLAIN.replace("007", "=\"007\""),
        PLAIN.replace("a2", "\u{feff}id,customer_no,name,amount\na2"),
        format!("Invoices \"March\",,,\nID,4711\n\n{PLAIN}"),
        german.to_owned(),
        german.replace(';', "\t"),
        format!("sep=^\n{}", german.replace(';', "^")),
        " amount , name,id,customerNo\n1234.50 ,Zoë\u{a0}, a1,007\n3, \"Lee, Jo\" ,a2,8".to_owned(),
    ];
    let mut files = texts.map(String::into_bytes).to_vec();
    files.push(utf16(&format!("\u{feff}{PLAIN}"), u16::to_le_bytes));
    files.push(utf16(&format!("\u{feff}{PLAIN}"), u16::to_be_bytes));
    for file in files {
        let text = String::from_utf8_lossy(&file);
        let plan = read(&file, "").unwrap_or_else(|why| panic!("{text}: {why}"));
        assert_eq!(runs(&plan), RUNS, "{text}: {plan:?}");
        assert!(plan.refused.is_empty(), "{text}: {plan:?}");
    }
}

#[test]
fn json_lines_give_the_same_runs_as_a_table() {
    let lines = "{\"id\":\"a1\",\"amount\":1234.50,\"customer_no\":\"007\",\"name\":\"Zoë\"}\r\n\r\n\
                 { \"ID\": \"a2\", \"amount\": 3, \"customer_no\": \"8\", \"name\": \"Lee, Jo\" }";
    assert_eq!(runs(&read(lines, "").unwrap()), RUNS);
}

#[test]
fn an_array_and_objects_over_several_lines_give_the_same_runs_as_a_table() {
    let first = r#""id":"a1","amount":1234.50,"customer_no":"007","name":"Zoë""#;
    let second = r#""id":"a2","amount":3,"customer_no":"8","name":"Lee, Jo""#;
    for file in [
        format!("[{{{first}}},{{{second}}}]"),
        format!("[\n  {{\n{first}\n  }},\n  {{{second}}}\n]\n"),
        format!("{{\n{first}\n}}\n{{\n{second}\n}}\n"),
    ] {
        assert_eq!(runs(&read(file, "").unwrap()), RUNS);
    }
}

#[test]
fn a_refused_object_of_an_array_is_named_by_its_line_or_else_by_its_position() {
    let plan = read_as("{}", "[\n{\"id\":\"a\"},\n\n{\n}\n]", "").unwrap();
    assert!(refusals(&plan).concat().starts_with("4: it has no field"));
    let plan = read_as("{}", r#"[{"id":"a","n":1},{"id":"a","n":2}]"#, "").unwrap();
    assert!(refusals(&plan)[0].starts_with("1: the id \"a\" is also in line 2"));
    assert!(plan.rows.is_empty() && plan.notes[0].contains("count the objects"));
}

#[test]
fn another_encoding_has_to_be_named_unless_the_file_has_a_byte_order_mark() {
    let (windows, ..) = encoding_rs::WINDOWS_1252.encode(PLAIN);
    let wide = utf16(PLAIN, u16::to_le_bytes);
    for (file, name) in [(&windows[..], "windows-1252"), (&wide, "utf-16le")] {
        assert!(read(file, "").unwrap_err().contains("--encoding"), "{name}");
        let plan = read(file, &format!("--encoding {name}"));
        assert_eq!(runs(&plan.unwrap()), RUNS);
    }
    let marked = read(format!("\u{feff}{PLAIN}"), "--encoding windows-1252");
    assert_eq!(runs(&marked.unwrap()), RUNS);
}

#[test]
fn invalid_bytes_are_named_by_their_place_and_never_replaced() {
    let cut_off = utf16("\u{feff}id\r\na\r\nb😀", u16::to_be_bytes);
    for (file, flags, expected) in [
        (
            &b"id,name\r\na,Zo\xeb\n"[..],
            "",
            "line 2 is not valid UTF-8 after \"Zo\";",
        ),
        (
            b"id,name\na,\xc4rger\n",
            "",
            "line 2 is not valid UTF-8 at the start of a value;",
        ),
        (
            b"id\n\na\x81",
            "--encoding shift_jis",
            "line 3 is not valid Shift_JIS after \"a\";",
        ),
        (
            &cut_off[..cut_off.len() - 2],
            "",
            "line 3 is not valid UTF-16BE after \"b\";",
        ),
        (b"i\0d\0", "", "line 1 has a zero byte;"),
    ] {
        let refused = read(file, flags).unwrap_err();
        assert!(refused.starts_with(expected), "{refused}");
        assert!(refused.contains("--encoding"), "{refused}");
    }
}

#[test]
fn cells_get_the_types_of_their_fields_and_empty_ones_are_left_out() {
    let file = format!(
        "{HEADER},copies,paid,plan,tags,Address.ZIP\n\
         a1,007,1e3,-2,\"3,00\",WAHR,Pro,\"[1, 2]\",01067\n\
         a2,true,,0,,,,,\n"
    );
    let expected = [
        r#"a1 {"address":{"zip":"01067"},"amount":-2,"copies":3,"customer_no":"007","name":"1e3","paid":true,"plan":"pro","tags":[1,2]}"#,
        r#"a2 {"amount":0,"customer_no":"true","name":""}"#,
    ];
    assert_eq!(runs(&read(file, "").unwrap()), expected);
}

#[test]
fn without_known_types_cells_stay_texts_and_the_preview_says_so() {
    let plan = read_as("", "id,n,m\n007,12,13\n", "--type m=integer").unwrap();
    assert_eq!(runs(&plan), [r#"007 {"id":"007","m":13,"n":"12"}"#]);
    assert!(plan.notes[0].starts_with("No type is known for \"id\", \"n\", so"));
}

#[test]
fn a_decimal_comma_in_a_field_of_an_unknown_type_is_converted_only_on_request() {
    let (shape, file) = (r#"{"properties":{"price":{}}}"#, "id;price\n1;12,50\n");
    let refused = read_as(shape, file, "").unwrap_err();
    assert!(
        refused.contains("looks like a number; add --type price=number"),
        "{refused}"
    );
    let plan = read_as(shape, file, "--type price=number").unwrap();
    assert_eq!(runs(&plan), [r#"1 {"price":12.50}"#]);
}

#[test]
fn a_workflow_that_takes_a_single_value_gets_the_only_other_column_or_the_id() {
    let text = r#"{"type":["string"]}"#;
    let run = |file, flags| read_as(text, file, flags).map(|plan| runs(&plan).concat());
    assert_eq!(
        run("Order\n007\n", "--id-column order --id-prefix o-").unwrap(),
        "o-007 \"007\""
    );
    assert_eq!(run("id,to\n1,ada\n", "").unwrap(), "1 \"ada\"");
    assert_eq!(run("{\"id\":1,\"to\":\"ada\"}", "").unwrap(), "1 \"ada\"");
    assert_eq!(
        run("id,to,cc\n1,ada,eve\n", "--input-column cc").unwrap(),
        "1 \"eve\""
    );
    let refused = run("id,to,cc\n1,ada,eve\n", "").unwrap_err();
    assert!(refused.ends_with("choose one of \"to\", \"cc\" with --input-column"));
}

#[test]
fn a_column_becomes_an_attribute_with_the_type_of_its_field() {
    let file = format!("{HEADER},copies,Team\na1,007,Zoë,1,2,north\n");
    let flags = "--attr-column customer_no --attr-column copies --attr-column team";
    let plan = read(file, flags).unwrap();
    let values: Vec<Attribute> = plan.rows[0].attributes.values().cloned().collect();
    assert_eq!(values, [2.into(), "007".into(), "north".into()]);
    assert!(!plan.rows[0].input.contains("north"));
}

#[test]
fn an_ambiguous_number_is_read_only_if_its_column_or_an_option_shows_the_decimal_mark() {
    let file = "id;customer_no;name;amount\na1;1;A;1.234\n";
    let ambiguous = "2: \"1.234\" in the column \"amount\" is ambiguous; add --decimal point for 1.234, or --decimal comma for 1234";
    assert_eq!(refusals(&read(file, "").unwrap()), [ambiguous]);
    let first = |file: &str, flags| runs(&read(file, flags).unwrap()).remove(0);
    assert!(first(file, "--decimal point").contains(":1.234,"));
    assert!(first(&format!("{file}a2;2;B;0,5\n"), "").contains(":1234,"));
    let mixed = read(format!("{file}a2;2;B;0,5\na3;3;C;0.5\n"), "").unwrap();
    assert_eq!(refusals(&mixed), [ambiguous]);
}

#[test]
fn dates_in_a_local_spelling_are_converted_or_kept_only_on_request() {
    let file = format!("{HEADER},due\na1,1,A,1,01/02/2026\n");
    let refused = read(&file, "").unwrap_err();
    let expected =
        "line 2: \"01/02/2026\" in the column \"due\" looks like a date; add --type due=date";
    assert!(refused.starts_with(expected), "{refused}");
    let ambiguous = refusals(&read(&file, "--type due=date").unwrap()).concat();
    assert!(ambiguous.ends_with("dmy for 2026-02-01, or --date-order mdy for 2026-01-02"));
    let first = |file: &str, flags| runs(&read(file, flags).unwrap()).remove(0);
    assert!(first(&file, "--type due=text").contains("01/02/2026"));
    assert!(first(&file, "--type due=date --date-order mdy").contains("2026-01-02"));
    let evident = format!("{file}a2,2,B,1,13/02/2026\n");
    assert!(first(&evident, "--type due=date").contains("2026-02-01"));
}

#[test]
fn equal_rows_start_one_run_and_different_rows_with_one_id_start_none() {
    let file = format!("{HEADER}\na1,1,A,1\na2,2,B,2\na1,1,A,1.0\na2,2,B,3\na3,3,C,3\na3,3,C,x\n");
    let plan = read(file, "").unwrap();
    assert_eq!(
        runs(&plan),
        [r#"a1 {"amount":1,"customer_no":"1","name":"A"}"#]
    );
    assert!(
        plan.notes[0].ends_with("such as \"a1\" in line 4"),
        "{plan:?}"
    );
    assert!(plan.refused.iter().map(|row| row.line).eq([3, 5, 6, 7]));
    assert!(refusals(&plan)[0].starts_with("3: the id \"a2\" is also in line 5"));
}

#[test]
fn a_refused_row_is_named_with_its_line_and_its_value_and_the_others_start() {
    for (row, expected) in [
        (
            "a3,3,C,12 €,",
            "\"12 €\" in the column \"amount\" is not a number; write",
        ),
        ("a3,3,C,,", "\"\" in the column \"amount\" is empty, but"),
        (
            "a3,3,C,1,300",
            "\"300\" in the column \"copies\" does not fit: expected a whole number from 0 to 255",
        ),
        (
            "a3,#N/A,C,1,",
            "\"#N/A\" in the column \"customer_no\" is the error of a formula",
        ),
        (
            "4.00638E+12,3,C,1,",
            "\"4.00638E+12\" in the column \"id\" is a number that a spreadsheet has rounded",
        ),
        (",,Total,99,", "\"id\" is empty; fill in an id"),
        (
            "Total:,,,99,",
            "\"Total:\" in the column \"id\" looks like the start of a row of sums",
        ),
        ("a~3,3,C,1,", "the id \"a~3\" has a ~"),
        (
            "a3,3,C,12,50,1",
            "\"1\" is behind the last column; put a cell",
        ),
        ("a3,3,C", "it ends after \"C\", with 3 of 5 cells"),
    ] {
        let file =
            format!("Title\r\n{HEADER},copies\r\na1,1,\"A\r\nB\",1,\r\n\r\n{row}\r\na4,4,D,4,");
        let plan = read(file, "").unwrap();
        let refused = refusals(&plan).concat();
        assert!(refused.starts_with(&format!("6: {expected}")), "{refused}");
        assert!(plan.rows.iter().map(|row| row.line).eq([3, 7]), "{plan:?}");
    }
}

#[test]
fn a_refused_line_of_json_is_named_and_the_others_start() {
    for (line, expected) in [
        (
            r#"{"id":"b",}"#,
            "it is not JSON: trailing comma at column 11",
        ),
        (r#"{"id":"b","id":"c"}"#, "it has the field \"id\" twice"),
        (r#"{"id":1.5}"#, "its id is 1.5"),
        (r#"{"to":"b"}"#, "it has no field \"id\""),
        ("7", "\"7\" is not an object"),
        (
            r#"{"id":"b","n":true}"#,
            "the input {\"n\":true} does not fit: n: expected a whole number",
        ),
    ] {
        let shape = r#"{"type":["object"],"properties":{"n":{"type":["integer"]}}}"#;
        let plan = read_as(shape, format!("{{\"id\":\"a\"}}\n{line}\n"), "").unwrap();
        let refused = refusals(&plan).concat();
        assert!(refused.starts_with(&format!("2: {expected}")), "{refused}");
        assert_eq!(runs(&plan), ["a {}"]);
    }
}

#[test]
fn a_file_whose_structure_is_unclear_starts_nothing() {
    for (file, expected) in [
        (
            "PK\x03\x04rest",
            "it is a workbook (.xlsx, .ods) or a ZIP archive; save the sheet as",
        ),
        ("\n", "it is empty"),
        ("[{\"id\":1},]", "it is not JSON: trailing comma"),
        ("{\n\"id\":1\n", "it is not JSON: "),
        (
            "no;name\n1;A\n",
            "it has no column \"id\" for the ids of the runs: line 1 has \"no\", \"name\"; name",
        ),
        (
            "id,name,amount\n",
            "line 1: the input needs the field customer_no",
        ),
        ("id,name,name\n", "line 1 has the column \"name\" twice"),
        (
            "id,name,Name\n",
            "line 1: the columns \"name\" and \"Name\" are both for the field name",
        ),
        (
            "id,,name\n1,x,A\n",
            "column 2 has no name in line 1, but has \"x\" in line 2",
        ),
        (
            "id,My Note\n",
            "line 1: the column \"My Note\" is not a field of the input, which has address, ",
        ),
        (
            "id,name\n1,\"A\n2,B\n",
            "line 2: the quote at the start of \"\\\"A\" is not closed",
        ),
        (
            "id,name\n1,\"A\n2,\"B\"\n",
            "line 2: the quote at the start of",
        ),
    ] {
        let refused = read(file, "").unwrap_err();
        assert!(refused.starts_with(expected), "{file}: {refused}");
    }
}
