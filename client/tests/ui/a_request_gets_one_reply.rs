use holdfast::{Cx, Fail, Request};

const ADD: Request<String, usize> = Request::new("add");

async fn cart(cx: Cx, (): ()) -> Result<(), Fail> {
    let add = cx.receive(ADD).await?;
    add.refuse("FULL", "the cart is full");
    add.reply(1);
    Ok(())
}

fn main() {}
