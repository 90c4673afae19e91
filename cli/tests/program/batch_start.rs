//! `holdfast batch start` with a real node: its preview, its report, and its repetition after a kill.

use std::{
    fmt::{Display, Write},
    io::{BufRead, BufReader},
    process::Stdio,
    str::FromStr,
};

use holdfast::{Cx, Fail, Worker, Workflow};
use serde::{Deserialize, Deserializer, Serialize, de::Error};
use serde_json::{Value, json};

use crate::support::{CommandOutput, TestCluster, worker_client};

#[derive(Serialize, Deserialize)]
struct Invoice {
    customer_no: String,
    amount: f64,
    copies: Option<u8>,
}

const INVOICE: Workflow<Invoice, Invoice> = Workflow::new("invoice");

#[derive(Serialize, Deserialize)]
struct Payment {
    amount: Option<Amount>,
    #[serde(deserialize_with = "parsed::<jiff::civil::Date, _>")]
    due: String,
    #[serde(deserialize_with = "parsed::<jiff::Timestamp, _>")]
    at: String,
    #[serde(deserialize_with = "parsed::<uuid::Uuid, _>")]
    mandate: String,
}

/// Reads a number or a string, as crates for decimals do.
#[derive(Serialize, Deserialize)]
#[serde(try_from = "Value")]
struct Amount(String);

impl TryFrom<Value> for Amount {
    type Error = std::num::ParseFloatError;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        let digits = value.to_string().replace('"', "");
        digits.parse::<f64>().map(|_| Self(digits))
    }
}

fn parsed<'de, T: FromStr<Err: Display> + Display, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<String, D::Error> {
    let parsed = String::deserialize(deserializer)?.parse::<T>();
    parsed
        .map(|value| value.to_string())
        .map_err(D::Error::custom)
}

const PAYMENT: Workflow<Payment, Payment> = Workflow::new("payment");

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a worker process of the other tests"]
async fn worker_process() {
    let client = worker_client().await;
    let echo = async |_: Cx, invoice: Invoice| Ok::<_, Fail>(invoice);
    let worker = Worker::new(&client, "billing").workflow(INVOICE, echo);
    let pay = async |_: Cx, payment: Payment| Ok::<_, Fail>(payment);
    worker.workflow(PAYMENT, pay).run().await.unwrap();
}

/// Writes a file, and returns the command that starts its rows.
fn command_for(test: &TestCluster, rows: &str) -> String {
    let file = test.folder().join("invoices.csv");
    std::fs::write(&file, rows).unwrap();
    format!("batch start {} --workflow invoice", file.display())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_row_of_a_file_starts_one_run_however_often_the_command_is_repeated() {
    let test = TestCluster::one_node().await;
    let worker = test.worker("billing");
    test.wait_served("invoice", 1).await;
    rows_are_previewed_started_and_reported(&test).await;
    // The remaining runs need not be executed.
    worker.kill9().unwrap();
    a_killed_command_is_repeated(&test);
}

async fn rows_are_previewed_started_and_reported(test: &TestCluster) {
    let rows = "\u{feff}ID;Customer No;Amount;Copies\r\na 1;007;12,50;2\r\na2;8;much;\r\n";
    let start = command_for(test, rows);
    let plan = [
        "start: 2 rows for invoice: 1 new, 0 with a run already, 1 refused",
        r#"line 2: a 1  {"amount":12.50,"copies":2,"customer_no":"007"}"#,
        r#"line 3 is refused: "much" in the column "Amount" is not a number"#,
    ];
    test.call(&format!("{start} --dry-run"))
        .exits_with(1, &plan);
    test.call(&start)
        .exits_with(2, &plan)
        .exits_with(2, &["this would start 1 run;"]);
    assert_eq!(test.call("run list -o id").stdout, "");

    test.call(&format!("{start} --attr-column customer_no --yes"))
        .exits_with(
            1,
            &[
                "a 1 started",
                "start: 1 started, 0 existed already, 1 refused",
            ],
        );
    let input = json!({ "customer_no": "007", "amount": 12.5, "copies": 2 });
    assert_eq!(test.result("a 1").await.unwrap(), input);
    assert_eq!(
        test.call("run list --attr customer_no=007 -o id").stdout,
        "a 1\n"
    );

    // The refused row is corrected, and the other one is changed by mistake.
    let start = command_for(test, &rows.replace("much", "3").replace("007", "7"));
    let report = test.folder().join("refused.csv");
    let repeated = test.call(&format!(
        "{start} --yes -o json --report {}",
        report.display()
    ));
    let started = repeated
        .exits_with(1, &["1 new, 1 with a run already"])
        .json();
    assert_eq!(
        (&started[0]["id"], &started[0]["line"]),
        (&json!("a2"), &json!(3))
    );
    let report = std::fs::read_to_string(report).unwrap();
    let conflict = "line,id,reason\n2,a 1,\"run a 1 already exists with a different input";
    assert!(report.starts_with(conflict), "{report}");
    test.call(&format!("{start}s"))
        .exits_with(3, &["did you mean invoice?"]);
}

/// The output of all rows is larger than a pipe, so the command cannot end before it is killed.
fn a_killed_command_is_repeated(test: &TestCluster) {
    const ROWS: usize = 400;
    let mut rows = "id,customer_no,amount\n".to_owned();
    for number in 0..ROWS {
        writeln!(rows, "{number:0190},{number},1").unwrap();
    }
    let start = format!(
        "{} --attr import=march --yes -o jsonl",
        command_for(test, &rows)
    );
    let mut command = test.holdfast(&start.split(' ').collect::<Vec<_>>());
    let mut process = command
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut output = BufReader::with_capacity(1, process.stdout.take().unwrap());
    assert!(output.read_line(&mut String::new()).unwrap() > 0);
    process.kill().unwrap();
    assert_eq!(process.wait().unwrap().code(), None);

    let repeated = test.call(&start);
    let lines = repeated.exits_with(0, &[]).lines();
    let started = lines
        .iter()
        .filter(|line| line.contains("\"created\":true"));
    assert!((1..ROWS).contains(&started.count()), "{}", repeated.stderr);
    let runs = test
        .call("run list --attr import=march --limit 1000 -o json")
        .json();
    let runs = runs.as_array().unwrap();
    assert_eq!((lines.len(), runs.len()), (ROWS, ROWS));
    assert!(runs.iter().all(|run| run["generation"] == 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn each_row_has_the_tenant_in_its_column_or_that_of_the_command() {
    let test = TestCluster::one_node().await;
    test.wait_newest_level().await;
    let _worker = test.worker("billing");
    test.wait_served("invoice", 1).await;
    let table = "id,customer_no,amount,Team\na,1,2, Müller GmbH\nb,1,2,\nc,1,2,x\nc,1,2,y\n";
    let lines = [("d", json!(42)), ("e", json!(null)), ("f", json!(1.5))]
        .map(|(id, team)| {
            json!({ "id": id, "customer_no": "1", "amount": 2, "team": team }).to_string()
        })
        .join("\n");
    for (rows, refusal) in [
        (table, "with other values"),
        (lines.as_str(), "its tenant is 1.5"),
    ] {
        let start = command_for(&test, rows);
        test.call(&format!(
            "{start} --tenant-column team --tenant others --yes"
        ))
        .exits_with(1, &["2 started", refusal]);
    }
    for (id, tenant) in [
        ("a", "Müller GmbH"),
        ("b", "others"),
        ("d", "42"),
        ("e", "others"),
    ] {
        assert_eq!(
            test.call(&format!("run show {id} -o json")).json()["tenant"],
            tenant
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_starter_key_previews_and_starts_the_same_runs_as_an_admin_key() {
    const MANDATE: &str = "67e55044-10b1-426f-9247-bb680e5fe0c8";
    let test = TestCluster::one_node().await;
    test.wait_newest_level().await;
    let worker = test.worker("billing");
    test.wait_served("payment", 1).await;
    let row = |id: &str| format!("{id};1.300;14.03.2026;2026-03-14 09:30+01;{MANDATE}\n");
    let file = test.folder().join("payments.csv");
    let write = |rows: &[String]| {
        std::fs::write(
            &file,
            format!("id;amount;due;at;mandate\n{}", rows.concat()),
        )
        .unwrap();
    };
    let start = format!("batch start {} --decimal comma --workflow", file.display());
    write(&[row("a")]);
    test.call(&format!("{start} payment --yes"))
        .exits_with(0, &[]);
    let paid = json!({ "amount": "1300", "due": "2026-03-14", "at": "2026-03-14T08:30:00Z", "mandate": MANDATE });
    assert_eq!(test.result("a").await.unwrap(), paid);
    worker.kill9().unwrap();

    let call = |key: &CommandOutput, line: &str| {
        let mut command = test.holdfast(&line.split(' ').collect::<Vec<_>>());
        CommandOutput::of(
            &command
                .env("HOLDFAST_KEY", key.stdout.trim())
                .output()
                .unwrap(),
        )
    };
    let admin = test.call("key create root --role admin");
    let starter = call(&admin, "key create shop --role starter --workflow payment");
    write(&[
        row("a"),
        row("b"),
        row("c").replace("1.300", "NaN"),
        row("d").replace("+01", ""),
        row("e").replace(MANDATE, "7"),
    ]);
    let preview = |key| call(key, &format!("{start} payment --dry-run"));
    assert_eq!(preview(&starter).stderr, preview(&admin).stderr);
    call(&starter, &format!("{start} payment --yes")).exits_with(
        1,
        &[
            "1 new, 1 with a run already, 3 refused",
            "1 started, 1 existed already, 3 refused",
        ],
    );
    preview(&starter).exits_with(1, &["0 new, 2 with a run already"]);
    let with_note = format!("note;id;amount;due;at;mandate\nurgent;{}", row("f"));
    std::fs::write(&file, with_note).unwrap();
    preview(&starter).exits_with(2, &["is not a field", "--ignore-column note"]);
    call(&starter, &format!("{start} invoice --dry-run"))
        .exits_with(3, &["limited to other workflows"]);
}
