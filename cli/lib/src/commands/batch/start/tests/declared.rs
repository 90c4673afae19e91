//! Cells are converted or refused by what the type of the input declares.

use holdfast_proto::shape::Shape;

use super::{read_as, refusals, runs};

const DECIMAL: &str = r#"{"type":["string","number"],"x-formats":["decimal"]}"#;

/// An input with the field `v`, which nodes do not check.
fn with_field(field: &str) -> String {
    format!(r#"{{"x-declared":{{"required":["v"],"properties":{{"v":{field}}}}}}}"#)
}

/// The runs of a file, or why they are refused.
fn outcome(shape: &str, file: &str, flags: &str) -> String {
    let plan = read_as(shape, file, flags);
    plan.map_or_else(
        |why| why,
        |plan| [runs(&plan), refusals(&plan)].concat().concat(),
    )
}

#[track_caller]
fn converts(field: &str, cell: &str, flags: &str, json: &str) {
    let outcome = outcome(&with_field(field), &format!("id;v\na;{cell}\n"), flags);
    assert_eq!(outcome, format!(r#"a {{"v":{json}}}"#));
}

#[track_caller]
fn refuses(field: &str, cell: &str, flags: &str, why: &str) {
    let outcome = outcome(&with_field(field), &format!("id;v\na;{cell}\n"), flags);
    assert!(outcome.contains(why), "{cell}: {outcome}");
}

fn formatted(format: &str) -> String {
    format!(r#"{{"x-formats":["{format}"]}}"#)
}

#[test]
fn a_decimal_keeps_its_amount_and_all_of_its_digits_or_is_refused() {
    converts(DECIMAL, "1.300", "--decimal comma", r#""1300""#);
    converts(DECIMAL, "1,300", "--decimal comma", r#""1.300""#);
    converts(DECIMAL, "19,90", "", r#""19.90""#);
    converts(DECIMAL, "01.50", "", r#""01.50""#);
    converts(
        DECIMAL,
        "9.007.199.254.740.993,01",
        "",
        r#""9007199254740993.01""#,
    );
    refuses(DECIMAL, "1.300", "", "is ambiguous");
    refuses(
        DECIMAL,
        "19.90\nb;1,5",
        "--decimal comma",
        "another decimal mark",
    );
    refuses(DECIMAL, "4.00638E+12", "", "has rounded");
    refuses(DECIMAL, "", "", "is empty");
    for cell in ["NaN", "-Infinity", "12 €"] {
        refuses(DECIMAL, cell, "", "is not a number");
    }
    assert_eq!(
        outcome(&formatted("decimal"), "id;v\na;1,5\n", ""),
        r#"a "1.5""#
    );
}

#[test]
fn a_point_before_three_digits_is_never_guessed_to_be_a_decimal_point() {
    let float_of_pydantic =
        r#"{"x-declared":{"x-open":true,"properties":{"v":{"type":["number"]}}}}"#;
    for shape in [&with_field(DECIMAL), float_of_pydantic] {
        let refused = outcome(shape, "id,v\na,1.300\n", "");
        let advice = "add --decimal point for 1.300, or --decimal comma for 1300";
        assert!(refused.ends_with(advice), "{refused}");
        let refused = outcome(shape, "id,v\na,1.25\n", "--decimal comma");
        assert!(refused.contains("another decimal mark"), "{refused}");
    }
}

#[test]
fn a_chosen_type_overrides_the_declaration() {
    converts(DECIMAL, "19,90", "--type v=number", "19.90");
    converts(DECIMAL, "Infinity", "--type v=text", r#""Infinity""#);
    let line = r#"{"id":"a","v":"Infinity"}"#;
    assert_eq!(
        outcome(&with_field(DECIMAL), line, "--type v=json"),
        r#"a {"v":"Infinity"}"#
    );
}

#[test]
fn an_ambiguous_amount_is_not_sent_to_a_field_of_an_unknown_type() {
    for flags in ["", "--decimal comma"] {
        refuses("{}", "1.300", flags, "may mean 1300");
        refuses("{}", "n/a\nb;n/a\nc;1.300", flags, "line 4: \"1.300\"");
    }
    refuses("{}", "NaN", "", "add --type v=number");
    converts("{}", "1.300", "--decimal point", r#""1.300""#);
    converts(
        "{}",
        "1.300",
        "--decimal comma --type v=decimal",
        r#""1300""#,
    );
    converts("{}", "19.90", "", r#""19.90""#);
}

#[test]
fn an_ambiguous_amount_in_a_string_is_named() {
    let string = r#"{"type":["string"]}"#;
    let plan = read_as(&with_field(string), "id;v\na;1.300\n", "--decimal comma").unwrap();
    assert_eq!(runs(&plan), [r#"a {"v":"1.300"}"#]);
    assert!(plan.notes.concat().contains("may mean 1300"), "{plan:?}");
}

#[test]
fn dates_times_and_uuids_get_the_format_that_their_field_reads() {
    for (format, cell, expected) in [
        ("date", "14.03.2026", "2026-03-14"),
        ("date", "20260314", "2026-03-14"),
        ("date", "2026-03-14 00:00:00", "2026-03-14"),
        ("local-date-time", "3/14/2026", "2026-03-14T00:00:00"),
        (
            "date-time",
            "2026-03-14 09:30-03",
            "2026-03-14T09:30:00-03:00",
        ),
        (
            "date-time",
            "2026-03-14T09:30:00.120Z",
            "2026-03-14T09:30:00.120Z",
        ),
        (
            "utc-date-time",
            "2026-03-14T00:30:00+01:00",
            "2026-03-13T23:30:00Z",
        ),
        ("time", "9:30 PM", "21:30:00"),
        ("time", "09:30:00+01:00", "09:30:00+01:00"),
        (
            "uuid",
            "67E5504410B1426F9247BB680E5FE0C8",
            "67e55044-10b1-426f-9247-bb680e5fe0c8",
        ),
    ] {
        converts(&formatted(format), cell, "", &format!("\"{expected}\""));
    }
    for cell in ["5400", "1:30:00", "PT1H30M", "90m"] {
        converts(&formatted("seconds"), cell, "", "5400");
    }
}

#[test]
fn no_part_of_a_date_is_guessed_or_dropped() {
    for (format, cell, why) in [
        ("date", "46095", "is not a date"),
        ("date", "01022026", "is not a date"),
        ("date", "01/02/2026", "is ambiguous"),
        ("date", "0000-01-01", "does not have the format"),
        ("date", "2026-03-14 09:30", "has a time"),
        ("date", "2026-03-14T00:00:00Z", "has a time"),
        ("date-time", "2026-03-14 09:30", "has no offset"),
        ("local-date-time", "2026-03-14T09:30:00Z", "has an offset"),
        ("time", "2026-03-14T09:30:00", "is not a time"),
        ("time", "0.5", "is not a time"),
        ("seconds", "1:30", "is not a duration"),
        ("uuid", "67e55044", "is not a UUID"),
    ] {
        refuses(&formatted(format), cell, "", why);
    }
}

#[test]
fn the_rules_of_a_field_are_checked_without_rounding() {
    for (rule, value, right, wrong) in [
        ("above", r#""0""#, "0.01", "-0.00"),
        ("at_least", r#""-1.5""#, "-1.50", "-1.500000000000000000001"),
        ("below", r#""1e+3""#, "999.99999999999999999", "1000"),
        ("at_most", r#""0.05""#, "0.009", "0.1"),
        ("one_of", r#"["1","20"]"#, "20", "2"),
        ("decimal_places", "2", "1300.1200", "0.001"),
        ("max_digits", "3", "12.50", "1000"),
        ("fits_float", "null", "9007199254740992", "9007199254740993"),
        ("min_length", "1", "a", ""),
        ("max_length", "3", "Zoë", "Zora"),
        ("pattern", r#""^[A-Z]{3}$""#, "EUR", "Euro"),
    ] {
        let field =
            format!(r#"{{"type":["string"],"x-rules":[{{"rule":"{rule}","value":{value}}}]}}"#);
        converts(&field, right, "", &format!("\"{right}\""));
        refuses(&field, wrong, "", "has to ");
    }
}

#[test]
fn json_in_a_cell_is_checked_at_any_depth_and_never_changed() {
    let list = format!(r#"{{"type":["array"],"items":{DECIMAL}}}"#);
    converts(&list, r#"[1.300,"19.90"]"#, "", r#"[1.300,"19.90"]"#);
    for (value, why) in [
        (r#"["NaN"]"#, "write it like 1234.5"),
        (r#"["19,90"]"#, "write it like 1234.5"),
        (r#"["1.300"]"#, "--decimal does not change JSON"),
        ("[null]", "found null"),
    ] {
        refuses(&list, value, "--decimal comma", why);
    }
}

/// The outcome of a file of JSON Lines in which each line has one of these values.
fn of_lines(shape: &str, values: &[&str], flags: &str) -> String {
    let line = |(nth, value)| format!(r#"{{"id":"r{nth}","v":{value}}}"#);
    let lines: Vec<String> = values.iter().enumerate().map(line).collect();
    outcome(shape, &lines.join("\n"), flags)
}

#[test]
fn a_string_in_a_json_file_that_does_not_fit_is_read_like_a_cell() {
    let date = with_field(&formatted("date"));
    assert_eq!(
        of_lines(&date, &[r#""15.01.2027""#, r#""01.02.2027""#], ""),
        r#"r0 {"v":"2027-01-15"}r1 {"v":"2027-02-01"}"#
    );
    let unclear = of_lines(&date, &[r#""01.02.2027""#], "");
    assert!(unclear.contains(r#"in the field "v" is ambiguous; add --date-order"#));
    let list = with_field(&format!(r#"{{"type":["array"],"items":{DECIMAL}}}"#));
    assert_eq!(
        of_lines(&list, &[r#"["19,90","1.300",1.300]"#], ""),
        r#"r0 {"v":["19.90","1300",1.300]}"#
    );
    let strict = r#"{"type":["object"],"properties":{"v":{"type":["integer"]}}}"#;
    assert_eq!(of_lines(strict, &[r#""7""#], ""), r#"r0 {"v":7}"#);
}

#[test]
fn a_string_in_a_json_file_is_converted_to_the_type_that_an_option_chooses() {
    let converted = of_lines("{}", &[r#""15.01.2027""#], "--type v=date");
    assert_eq!(converted, r#"r0 {"id":"r0","v":"2027-01-15"}"#);
    assert!(of_lines("{}", &["7"], "--type w=date").contains("no input has one as \"w\""));
    let date = with_field(&formatted("date"));
    let left = of_lines(&date, &[r#""15.01.2027""#], "--type v=json");
    assert_eq!(left, r#"r0 {"v":"15.01.2027"}"#);
}

#[test]
fn a_value_in_a_json_file_that_fits_is_sent_as_it_is_written() {
    let decimal = with_field(DECIMAL);
    assert_eq!(
        of_lines(&decimal, &[r#""1.300""#], ""),
        r#"r0 {"v":"1.300"}"#
    );
    assert!(of_lines(&decimal, &[r#""NaN""#], "").contains("is not a number"));
    let lenient = with_field(r#"{"type":["integer"]}"#);
    assert_eq!(
        outcome(&lenient, r#"{"id":"a","v":"7"}"#, ""),
        r#"a {"v":"7"}"#
    );
    assert!(outcome(&lenient, r#"{"id":"a"}"#, "").contains("v: this field is missing"));
}

#[test]
fn a_type_that_allows_other_fields_gets_all_columns_with_a_note() {
    let shape = r#"{"x-declared":{"x-open":true,"properties":{"v":{"type":["integer"]}}}}"#;
    let plan = read_as(shape, "id,v,note\na,1,x\n", "").unwrap();
    assert_eq!(runs(&plan), [r#"a {"id":"a","note":"x","v":1}"#]);
    assert_eq!(plan.notes.len(), 1, "{plan:?}");
    assert!(
        plan.notes[0].contains("\"note\" is not a field"),
        "{plan:?}"
    );
}

#[test]
fn during_a_ramp_a_row_has_to_fit_both_versions() {
    let current = with_field(r#"{"type":["string"]}"#);
    let mut plan = read_as(&current, "id,v\na,12\nb,much\n", "").unwrap();
    plan.refuse_unfit_for(&Shape::parse(&with_field(DECIMAL)));
    assert_eq!(runs(&plan), [r#"a {"v":"12"}"#]);
    assert!(refusals(&plan)[0].contains("another version"), "{plan:?}");
}

#[test]
fn an_exponent_with_all_digits_and_a_whole_number_with_a_point_are_read() {
    let integer = r#"{"type":["integer"]}"#;
    converts(DECIMAL, "1.990E+01", "", r#""19.90""#);
    converts(DECIMAL, "-1,25E+00", "", r#""-1.25""#);
    converts(integer, "1.20E+01", "", "12");
    converts(integer, "3.0", "", "3");
    let list = with_field(&format!(r#"{{"type":["array"],"items":{integer}}}"#));
    assert_eq!(
        outcome(&list, r#"{"id":"a","w":1.0,"v":[3.0,-20.00]}"#, ""),
        r#"a {"w":1.0,"v":[3,-20]}"#
    );
}

#[test]
fn the_advice_for_a_negative_amount_keeps_its_sign() {
    for cell in ["(5.25)", "5.25-", "-5.25 €", "5.25 CR"] {
        refuses(DECIMAL, cell, "", "such as -1234.5");
    }
}
