//! A film that is rendered elsewhere: the id of the job is saved, so that it is started and paid for once.
//!
//! Start `holdfast dev` in one terminal, `cargo run --example render` in another, and a run in a third:
//! `holdfast run start film sunrise --id film-1 --wait`. Kill the worker with `kill -9` while it waits for the film, and start
//! it again: it continues with the same job.

#![expect(clippy::print_stdout, reason = "an example prints its progress")]

use std::{error::Error, fs, io, path::PathBuf, time::Duration};

use holdfast::{Client, Cx, Fail, Step, StepCx, StepError, StepResult, Undo, Worker, Workflow};

const FILM: Workflow<String, String> = Workflow::new("film");
const RENDER: Step<String, String> = Step::new("render");
const CANCEL_RENDER: Step<Undo<String, String>, ()> = Step::new("cancel-render");

async fn film(cx: Cx, scene: String) -> Result<String, Fail> {
    Ok(cx.step(RENDER, scene).undo(CANCEL_RENDER).await?)
}

async fn render(cx: StepCx, scene: String) -> StepResult<String> {
    let farm = cx.app::<Farm>();
    let job = match cx.saved()? {
        Some(job) => job, // an earlier attempt has started it
        None => {
            let job = farm.start(&scene, cx.idempotency_key())?; // the key covers a failure before `save`
            cx.save(&job).await?; // the next attempt gets it, even if this worker dies now
            job
        }
    };
    if !farm.is_done(&job)? {
        return Err(StepError::not_yet(Duration::from_secs(30)));
    }
    Ok(format!("{job}.mp4"))
}

async fn cancel_render(cx: StepCx, undo: Undo<String, String>) -> StepResult<()> {
    if undo.output.is_some() {
        return Ok(()); // the job has finished
    }
    let farm = cx.app::<Farm>();
    if let Some(job) = cx.saved_by_step()?.or(farm.find(&undo.key)?) {
        farm.cancel(&job)?;
    }
    Ok(())
}

pub(crate) fn worker(client: &Client, jobs: PathBuf) -> Worker {
    Worker::new(client, "films")
        .app(Farm { jobs })
        .workflow(FILM, film)
        .step(RENDER, render)
        .step(CANCEL_RENDER, cancel_render)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::from_env().await?;
    let jobs = std::env::temp_dir().join("holdfast-render-farm");
    fs::create_dir_all(&jobs)?;
    Ok(worker(&client, jobs).run().await?)
}

/// Stands for a service that renders films. Each of its jobs is a file, and takes 30 seconds, whatever happens to the worker.
pub(crate) struct Farm {
    jobs: PathBuf,
}

impl Farm {
    fn find(&self, key: &str) -> io::Result<Option<String>> {
        for file in fs::read_dir(&self.jobs)? {
            let file = file?;
            if fs::read_to_string(file.path())?.lines().next() == Some(key) {
                return Ok(file.file_name().into_string().ok());
            }
        }
        Ok(None)
    }

    /// Each new key starts another job, which costs money.
    pub(crate) fn start(&self, scene: &str, key: &str) -> io::Result<String> {
        if let Some(job) = self.find(key)? {
            return Ok(job);
        }
        let job = format!("job-{}", fs::read_dir(&self.jobs)?.count() + 1);
        fs::write(self.jobs.join(&job), format!("{key}\n{scene}"))?;
        println!("started {job}");
        Ok(job)
    }

    fn is_done(&self, job: &str) -> io::Result<bool> {
        let started = fs::metadata(self.jobs.join(job))?.modified()?;
        Ok(started.elapsed().unwrap_or_default() > Duration::from_secs(30))
    }

    fn cancel(&self, job: &str) -> io::Result<()> {
        println!("cancelled {job}");
        fs::write(self.jobs.join(job), "cancelled")
    }
}
