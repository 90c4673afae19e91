//! Refuses inputs, signals and outputs that their workflow function cannot deserialize, before anything is proposed.
//!
//! A payload is first checked against the rows of this replica. Only if they refuse it, it is
//! checked again with a linearizable read, because a deployment or another signal may have changed
//! the expected type, and against what other workers may read. `waits` checks answers to waits.

use holdfast_codec::wire::payloads::{self, ExpectedOutput, PayloadReader, UnreadablePayload};
use holdfast_raft::Freshness;
use holdfast_scheduler::entry::{
    AttemptOutcome, CompleteStep, Report, Signal, Start, StatedOutcome,
};
use tonic::Status;

use crate::{
    api::{Api, access::Caller, blocking, status},
    machine::SnapshotRows,
    partitions::{Partition, input_shapes::WorkflowInputs},
};

impl Api {
    /// Refuses an input that the workflow function cannot deserialize, a signal that an existing run
    /// waits for and cannot deserialize, and a serial key that cannot be kept. The error names the
    /// field.
    pub(in crate::api) async fn verify_start(
        &self,
        partition: &Partition,
        start: &Start,
    ) -> Result<(), Status> {
        self.verify_order(start)?;
        if Caller::current().is_limited() {
            Box::pin(self.verify_registered(partition, &start.workflow)).await?;
        }
        let (inputs, replica) = (&partition.input_shapes, &partition.replica);
        let read = || {
            replica.look(|rows| {
                let read_at = rows.applied();
                WorkflowInputs::read(&SnapshotRows(rows), read_at, &start.workflow)
            })
        };
        let is_accepted = blocking::process(start.input.len(), || inputs.accept(start, read));
        if !is_accepted.map_err(|fault| status::fault(&fault))? {
            let reader = PayloadReader::Function(Box::new(start.clone()));
            self.verify_payload(partition, reader, "input", &start.input)
                .await?;
        }
        let Some((signal, _, payload)) = &start.signal else {
            return Ok(());
        };
        let reader = PayloadReader::Wait {
            run: start.run.clone(),
            signal: signal.clone(),
        };
        self.verify_payload(partition, reader, "signal.payload", payload)
            .await
    }

    /// Refuses a signal that the run waits for and cannot deserialize. The error names the field.
    pub(in crate::api) async fn verify_signal(
        &self,
        partition: &Partition,
        signal: &Signal,
    ) -> Result<(), Status> {
        let reader = PayloadReader::Wait {
            run: signal.run.clone(),
            signal: signal.name.clone(),
        };
        self.verify_payload(partition, reader, "payload", &signal.payload)
            .await
    }

    /// Refuses an output that a person states for a step and that the workflow function cannot
    /// deserialize. The workers describe it, and they are connected to the leader. So any other node
    /// accepts everything, and the leader checks the call that is forwarded to it.
    pub(in crate::api) fn verify_output(
        &self,
        partition: &Partition,
        completion: &CompleteStep,
    ) -> Result<(), Status> {
        let StatedOutcome::Done(output) = &completion.outcome else {
            return Ok(());
        };
        let step = partition
            .replica
            .look(|rows| payloads::settled_step(&SnapshotRows(rows), completion));
        let Some(step) = step.map_err(|fault| status::fault(&fault))? else {
            return Ok(());
        };
        let described = partition.streams.outputs_of(&step.name);
        step.check_output(described, output)
            .map_err(status::unreadable)
    }

    /// Why the workflow function cannot deserialize the output that a worker reports. `None` if it can.
    pub(in crate::api) fn unreadable_output(
        &self,
        partition: &Partition,
        report: &Report,
    ) -> Result<Option<UnreadablePayload>, Status> {
        let AttemptOutcome::Done(output) = &report.result.outcome else {
            return Ok(None);
        };
        // The partition applies no entry during `look`, so the output is checked afterwards.
        let expected = partition
            .replica
            .look(|rows| ExpectedOutput::read(&SnapshotRows(rows), report));
        let Some(expected) = expected.map_err(|fault| status::fault(&fault))? else {
            return Ok(None);
        };
        Ok(blocking::process(output.len(), || expected.check(output)).err())
    }

    /// Leaves a step to a person if the workflow function cannot deserialize its output.
    pub(in crate::api) fn mark_unsure_if_unreadable(
        &self,
        partition: &Partition,
        report: &mut Report,
    ) -> Result<(), Status> {
        if let Some(unreadable) = self.unreadable_output(partition, report)? {
            payloads::leave_to_person(report, &unreadable);
        }
        Ok(())
    }

    async fn verify_payload(
        &self,
        partition: &Partition,
        reader: PayloadReader,
        field: &str,
        payload: &[u8],
    ) -> Result<(), Status> {
        let local = partition
            .replica
            .look(|rows| reader.expected_shape(&SnapshotRows(rows)));
        let local = local.map_err(|fault| status::fault(&fault))?;
        if blocking::process(payload.len(), || reader.check(&local, payload)).is_ok() {
            return Ok(());
        }
        let same_reader = reader.clone();
        let read = self.read(partition, Freshness::Linear, move |rows| {
            same_reader.required_shape(rows)
        });
        let (newest, _) = read.await?;
        blocking::process(payload.len(), || reader.check(&newest, payload))
            .map_err(|mismatch| status::unreadable(UnreadablePayload::new(field, mismatch)))
    }
}
