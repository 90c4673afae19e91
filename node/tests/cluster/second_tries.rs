//! Tests of second tries whose requests go from an entity in one partition to an entity in another one.

use holdfast_proto::{
    partition,
    v1::{
        self, RequestState, RunStatus, entities_client::EntitiesClient,
        from_worker::Message as From, handled_request, intent::Kind, outcome,
        requests_client::RequestsClient,
    },
};

use crate::{
    change,
    harness::{Cluster, PATIENCE, Worker, advance, cart, done, hello},
    long_leases,
};

const ACCOUNT: &str = "account";

/// An entity, and the worker of its partition, which has no other runs.
struct Account {
    id: String,
    hello: v1::Hello,
    worker: Worker,
}

impl Account {
    async fn in_partition(cluster: &Cluster, number: u32) -> Self {
        let mut ids = (0..).map(|suffix| format!("account-{suffix}"));
        let id = ids.find(|id| partition::of_run(id, 2) == number).unwrap();
        let mut hello = hello(number);
        hello.steps = vec!["wire".into()];
        hello.workflows[0].name = ACCOUNT.into();
        hello.workflows[0].entity = Some(v1::EntityRegistration {
            handlers: vec!["pay".into()],
            ..v1::EntityRegistration::default()
        });
        let worker = Self::attach(cluster, &hello).await;
        hello.session = worker.welcome.session;
        Self { id, hello, worker }
    }

    /// The worker keeps no functions, so each Drive has the whole request in progress.
    async fn attach(cluster: &Cluster, hello: &v1::Hello) -> Worker {
        let mut worker = cluster.worker_with(hello.clone()).await;
        let credit = v1::Credit {
            drives: 1000,
            steps: 1000,
            forgotten_fence: u64::MAX,
            ..v1::Credit::default()
        };
        worker.send(From::Credit(credit)).await;
        worker
    }

    fn request_of_client(&self) -> v1::SendRequest {
        v1::SendRequest {
            wait_ms: 0,
            start: Some(v1::StartRequest {
                workflow: ACCOUNT.into(),
                ..cart::new_cart(&self.id)
            }),
            ..cart::request(&self.id, "pay", "bill")
        }
    }

    /// The step with which another entity sends it a request, and waits for the outcome.
    fn request_of_handler(&self) -> v1::StepIntent {
        v1::StepIntent {
            step: "request.pay".into(),
            input: "60".into(),
            request: Some(v1::RequestTarget {
                run_id: self.id.clone(),
                workflow: ACCOUNT.into(),
                name: "pay".into(),
                ..v1::RequestTarget::default()
            }),
            ..v1::StepIntent::default()
        }
    }

    /// Waits until the entity is driven, to begin a request or to continue it.
    async fn handler(&mut self) -> Handler<'_> {
        let drive = self.worker.drive().await;
        let entity = drive.entity.as_ref().unwrap();
        let recorded = drive.rows.iter().flat_map(|row| &row.intents);
        let last_entry = recorded.map(|intent| intent.entry).max();
        let mut outcomes = drive.rows.iter().flat_map(|row| &row.outcomes);
        Handler {
            request: v1::HandledRequest {
                request_id: entity.requests[0].request_id.clone(),
                name: "pay".into(),
                ..v1::HandledRequest::default()
            },
            next_entry: last_entry.map_or(entity.first_entry, |entry| entry + 1),
            has_begun: last_entry.is_some(),
            last_outcome: outcomes.next_back().and_then(|last| last.kind.clone()),
            results: Vec::new(),
            worker: &mut self.worker,
            drive,
        }
    }
}

/// A handler whose operations the test sends.
struct Handler<'a> {
    worker: &'a mut Worker,
    drive: v1::Drive,
    request: v1::HandledRequest,
    next_entry: u32,
    has_begun: bool,
    last_outcome: Option<outcome::Kind>,
    results: Vec<v1::StepResult>,
}

impl Handler<'_> {
    async fn does(&mut self, name: &str, kind: Kind) -> v1::Advanced {
        let begins = !std::mem::replace(&mut self.has_begun, true);
        let handle = begins.then(|| ("cx.handle", Kind::Handle(self.request.clone())));
        let mut intents = Vec::new();
        for (name, kind) in handle.into_iter().chain([(name, kind)]) {
            intents.push(v1::Intent {
                entry: self.next_entry,
                key: Some(v1::StepKey {
                    scope: format!("@{}", self.request.request_id),
                    name: name.into(),
                    occurrence: 0,
                }),
                digest: 7,
                kind: Some(kind),
            });
            self.next_entry += 1;
        }
        self.drive.advance += 1;
        let results = std::mem::take(&mut self.results);
        let advance = v1::Advance {
            protocol: crate::harness::PROTOCOL,
            ..advance(&self.drive, self.drive.advance, results, intents)
        };
        let advanced = self.worker.advance(advance).await;
        assert_eq!(advanced.detail, "", "{advanced:?}");
        if let Some(last) = advanced.deliveries.last() {
            self.drive.delivery = last.delivery;
            self.last_outcome = last.outcomes.last().and_then(|last| last.kind.clone());
        }
        advanced
    }

    /// Requests a step that runs at most once. Returns how often the worker has to execute it.
    async fn wires(&mut self) -> usize {
        let step = v1::StepIntent {
            step: "wire".into(),
            input: "60".into(),
            certainty: v1::Certainty::AtMostOnce.into(),
            ..v1::StepIntent::default()
        };
        let advanced = self.does("wire", Kind::Step(step)).await;
        self.results = advanced.grants.iter().map(done).collect();
        advanced.grants.len()
    }

    async fn requests(mut self, receiver: &Account) {
        let step = Kind::Step(receiver.request_of_handler());
        self.does("request.pay", step).await;
    }

    async fn fails(mut self, code: &str) {
        let failure = v1::Failure {
            code: code.into(),
            message: "a test".into(),
        };
        self.does("cx.fail", Kind::Fail(failure)).await;
    }

    /// Fails as the request that it has waited for.
    async fn passes_failure_on(self, code: &str) {
        let outcome = &self.last_outcome;
        let has_failed = matches!(outcome, Some(outcome::Kind::Failed(why)) if why.code == code);
        assert!(has_failed, "{outcome:?}");
        self.fails(code).await;
    }

    async fn replies(mut self, value: &'static str, sends: Vec<v1::StepIntent>) {
        let request = v1::HandledRequest {
            outcome: Some(handled_request::Outcome::Reply(value.into())),
            sends,
            ..self.request.clone()
        };
        let commit = v1::CommitIntent {
            requests: vec![request],
            ..v1::CommitIntent::default()
        };
        self.does("cx.commit", Kind::Commit(commit)).await;
    }

    #[track_caller]
    fn assert_got(&self, output: &'static str) {
        assert_eq!(self.last_outcome, Some(outcome::Kind::Done(output.into())));
    }
}

async fn two_accounts() -> (Cluster, Account, Account) {
    let cluster = Cluster::formed_with(2, long_leases).await;
    let stay = v1::SetSettingRequest {
        name: "leaders.spread_after".into(),
        value: "never".into(),
        request_id: "stay".into(),
    };
    eventually(async || cluster.admin(0).set(stay.clone()).await.ok()).await;
    let sender = Account::in_partition(&cluster, 1).await;
    let receiver = Account::in_partition(&cluster, 2).await;
    (cluster, sender, receiver)
}

async fn eventually<T>(find: impl AsyncFn() -> Option<T>) -> T {
    let poll = async {
        loop {
            if let Some(found) = find().await {
                return found;
            }
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, poll).await.unwrap()
}

async fn send(cluster: &Cluster, request: v1::SendRequest) -> v1::RequestStatus {
    let mut requests = RequestsClient::new(cluster.channel(cluster.any()));
    requests.send(request).await.unwrap().into_inner()
}

async fn outcome_of(cluster: &Cluster, account: &Account, id: &str) -> v1::RequestStatus {
    let request = v1::GetReplyRequest {
        run_id: account.id.clone(),
        request_id: id.into(),
        wait_ms: 15_000,
    };
    let mut requests = RequestsClient::new(cluster.channel(cluster.any()));
    requests.get_reply(request).await.unwrap().into_inner()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retried_dead_letter_gives_its_request_one_second_try_even_if_a_leader_dies() {
    let (mut cluster, mut sender, mut receiver) = two_accounts().await;
    // Only the refusal of a send is a dead letter whatever its code.
    let mut bill = sender.request_of_handler();
    bill.request.as_mut().unwrap().send_after_ms = Some(0);
    send(&cluster, receiver.request_of_client()).await;
    receiver.handler().await.replies("null", vec![bill]).await;

    sender.handler().await.requests(&receiver).await;
    let mut first_try = receiver.handler().await;
    let request_id = first_try.request.request_id.clone();
    assert_eq!(first_try.wires().await, 1);
    first_try.fails("NO_FUNDS").await;
    let refused = sender.handler().await;
    let letter_id = refused.request.request_id.clone();
    refused.passes_failure_on("NO_FUNDS").await;
    assert!(outcome_of(&cluster, &sender, &letter_id).await.dead_letter);

    // The request stays queued, so the next leader of the sender delivers the same try once more.
    cluster.runs(0).pause(change(&receiver.id)).await.unwrap();
    let retry = v1::ChangeDeadLettersRequest {
        run_id: sender.id.clone(),
        request_ids: vec![letter_id.clone()],
        ..v1::ChangeDeadLettersRequest::default()
    };
    let mut entities = EntitiesClient::new(cluster.channel(0));
    entities.retry_dead_letters(retry).await.unwrap();
    sender.handler().await.requests(&receiver).await;
    let status = v1::GetReplyRequest {
        run_id: receiver.id.clone(),
        request_id: request_id.clone(),
        wait_ms: 0,
    };
    eventually(async || {
        let mut requests = RequestsClient::new(cluster.channel(0));
        let status = requests.get_reply(status.clone()).await.ok()?;
        (status.get_ref().state() == RequestState::Queued).then_some(())
    })
    .await;
    let leader = cluster.leader(1).await;
    cluster.nodes[leader].kill();
    for account in [&mut sender, &mut receiver] {
        account.worker = Account::attach(&cluster, &account.hello).await;
    }
    let resume = change(&receiver.id);
    eventually(async || {
        cluster
            .runs(cluster.any())
            .resume(resume.clone())
            .await
            .ok()
    })
    .await;

    let mut second_try = receiver.handler().await;
    assert_eq!(second_try.request.request_id, request_id);
    assert_eq!(second_try.wires().await, 0);
    second_try.assert_got("\"paid\"");
    second_try.replies("40", vec![]).await;
    let retried = sender.handler().await;
    retried.assert_got("40");
    retried.replies("40", vec![]).await;
    assert_eq!(outcome_of(&cluster, &sender, &letter_id).await.reply, "40");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistake_in_another_partition_holds_the_sender_until_its_request_gets_a_second_try() {
    let (cluster, mut sender, mut receiver) = two_accounts().await;
    send(&cluster, sender.request_of_client()).await;
    let mut first_try = sender.handler().await;
    assert_eq!(first_try.wires().await, 1);
    first_try.requests(&receiver).await;
    receiver.handler().await.fails("HANDLER_BUG").await;
    let refused = sender.handler().await;
    refused.passes_failure_on("HANDLER_BUG").await;
    let held = cluster
        .wait_for_status(&sender.id, RunStatus::Quarantined)
        .await;
    assert!(held.reason.contains("mistake of another run"), "{held:?}");

    cluster.runs(0).resume(change(&sender.id)).await.unwrap();
    let mut second_try = sender.handler().await;
    assert_eq!(second_try.wires().await, 0);
    second_try.requests(&receiver).await;
    receiver.handler().await.replies("40", vec![]).await;
    let resumed = sender.handler().await;
    resumed.assert_got("40");
    resumed.replies("40", vec![]).await;
    assert_eq!(outcome_of(&cluster, &sender, "bill").await.reply, "40");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_cannot_set_the_try_number_of_a_request_or_of_a_withdrawal() {
    let (cluster, mut account, _) = two_accounts().await;
    send(&cluster, account.request_of_client()).await;
    account.handler().await.fails("NO_FUNDS").await;
    let refused = outcome_of(&cluster, &account, "bill").await;
    assert_eq!(refused.state(), RequestState::Refused);

    for node in [cluster.leader(1).await, cluster.follower().await] {
        let mut requests = RequestsClient::new(cluster.channel(node));
        let repeat = v1::SendRequest {
            sender: Some(v1::RequestSender {
                run_id: "order-1".into(),
                waits: true,
                try_number: 1,
                ..v1::RequestSender::default()
            }),
            ..account.request_of_client()
        };
        let repeated = requests.send(repeat).await.unwrap().into_inner();
        assert_eq!(repeated.refusal, refused.refusal, "{repeated:?}");
        let withdrawal = v1::WithdrawRequest {
            run_id: account.id.clone(),
            request_id: "bill".into(),
            try_number: 2,
        };
        let withdrawn = requests.withdraw(withdrawal).await.unwrap().into_inner();
        assert_eq!(withdrawn.refusal, refused.refusal, "{withdrawn:?}");
    }
}
