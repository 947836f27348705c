//! The shop as a `StateMachine`.

mod state;

use raftline::{Config, Context, Raft, Result, StateMachine};

use state::{Command, Shop};

impl StateMachine for Shop {
    type Command = Command;
    type Reply = Result<u64, String>;

    fn apply(&mut self, command: Command, _: &Context) -> Self::Reply {
        self.execute(command)
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let logger = raftline::tracing_logger();
    let (raft, shop) = Raft::typed("127.0.0.1:0", Shop::default(), logger, Config::default())?;
    let program = async {
        let reply = shop.propose(Command::Close { depot: "north".into() }).await?;
        Ok((reply, shop.read(Shop::orders).await?))
    };
    println!("{:?}", raft.start_with(1, Vec::<String>::new(), program).await?);
    Ok(())
}
