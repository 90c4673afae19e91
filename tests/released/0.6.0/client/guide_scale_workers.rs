//! The code of docs/workflows/scale-workers.md: a worker with a capacity, and steps that may move.

use holdfast::{Client, Cx, Fail, Step, Worker, Workflow};

const RENDER: Step<u32, String> = Step::new("render");
const BOOK: Workflow<u32, Vec<String>> = Workflow::new("book");

async fn book(cx: Cx, pages: u32) -> Result<Vec<String>, Fail> {
    let steps = (0..pages).map(|page| cx.step(RENDER, page).movable());
    Ok(cx.join_all(steps).await?)
}

fn worker(client: &Client) -> Worker {
    Worker::new(client, "books")
        .capacity(8)
        .workflow(BOOK, book)
        .step(RENDER, async |_, page: u32| Ok(format!("page-{page}.png")))
}

#[cfg(test)]
mod tests {
    use holdfast::testing::TestCluster;

    use super::*;

    #[tokio::test]
    async fn a_book_with_more_pages_than_places_has_its_pages_in_order() {
        let cluster = TestCluster::new();
        let client = cluster.client();
        cluster.spawn(worker(&client)).await;
        cluster.spawn(worker(&client)).await;
        let pages = client.start(BOOK, "book-1", 30).result().await.unwrap();
        let expected: Vec<String> = (0..30).map(|page| format!("page-{page}.png")).collect();
        assert_eq!(pages, expected);
    }
}
