//! The shop as a `Store` that calls rmp-serde itself.

mod state;

use raftline::{Config, Error, Raft, Result, Store, async_trait};
use rmp_serde::{from_slice, to_vec_named};

use state::{Command, Shop};

#[async_trait]
impl Store for Shop {
    async fn apply(&mut self, command: &[u8]) -> Result<Vec<u8>> {
        let reply = self.execute(from_slice(command).map_err(Error::reject)?);
        to_vec_named(&reply).map_err(Error::reject)
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        to_vec_named(&self.orders()).map_err(Error::reject)
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        to_vec_named(self).map_err(Error::reject)
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        *self = from_slice(snapshot).map_err(Error::reject)?;
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let logger = raftline::tracing_logger();
    let raft = Raft::new("127.0.0.1:0", Shop::default(), logger, Config::default())?;
    let shop = raft.mailbox();
    let program = async {
        let command = to_vec_named(&Command::Close { depot: "north".into() });
        let reply = shop.propose(command.map_err(Error::reject)?).await?;
        let reply: Result<u64, String> = from_slice(&reply).map_err(Error::reject)?;
        let orders: usize = from_slice(&shop.query(Vec::new()).await?).map_err(Error::reject)?;
        Ok((reply, orders))
    };
    println!("{:?}", raft.start_with(1, Vec::<String>::new(), program).await?);
    Ok(())
}
