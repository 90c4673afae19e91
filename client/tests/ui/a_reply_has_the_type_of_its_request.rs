use holdfast::{Cx, Fail, Request};

const ADD: Request<String, usize> = Request::new("add");

async fn cart(cx: Cx, (): ()) -> Result<(), Fail> {
    cx.receive(ADD).await?.reply("added");
    Ok(())
}

fn main() {}
