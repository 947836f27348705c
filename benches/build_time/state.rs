//! A state of twelve structs with six fields each, for both programs.

use std::collections::{BTreeMap, HashMap};

use serde::{Deserialize, Serialize};

macro_rules! structs {
    ($($name:ident { $($field:ident: $type:ty),* })*) => {$(
        #[derive(Clone, Default, Serialize, Deserialize)]
        pub struct $name { $($field: $type),* }
    )*};
}

structs! {
    Address { street: String, city: String, zip: u32, country: String, floor: Option<u8>, is_home: bool }
    Card { holder: String, number: u64, month: u8, year: u16, billing: Address, is_default: bool }
    Customer { id: u64, name: String, mail: Option<String>, home: Address, cards: Vec<Card>, points: i64 }
    Price { cents: u64, currency: String, tax: f64, since: u64, until: Option<u64>, is_net: bool }
    Product { id: u64, title: String, price: Price, tags: Vec<String>, grams: u32, is_listed: bool }
    Line { product: u64, count: u32, price: Price, note: Option<String>, discount: u8, is_gift: bool }
    Parcel { carrier: String, code: String, to: Address, grams: u32, sent: Option<u64>, tries: u8 }
    Order { id: u64, customer: u64, lines: Vec<Line>, parcel: Option<Parcel>, at: u64, is_paid: bool }
    Shelf { aisle: u16, level: u8, product: u64, count: u32, reserved: u32, counted: u64 }
    Depot { name: String, at: Address, shelves: Vec<Shelf>, opens: u16, closes: u16, is_open: bool }
    Settings { title: String, owner: String, limit: u32, fee: Price, hosts: Vec<String>, version: u32 }
    Shop {
        customers: BTreeMap<u64, Customer>, products: HashMap<u64, Product>, orders: Vec<Order>,
        depots: Vec<Depot>, settings: Settings, commands: u64
    }
}

#[derive(Serialize, Deserialize)]
pub enum Command {
    Register(Customer),
    List(Product),
    Place(Order),
    Close { depot: String },
}

impl Shop {
    pub fn execute(&mut self, command: Command) -> Result<u64, String> {
        match command {
            Command::Register(customer) => drop(self.customers.insert(customer.id, customer)),
            Command::List(product) => drop(self.products.insert(product.id, product)),
            Command::Place(order) if order.lines.is_empty() => return Err("no lines".into()),
            Command::Place(order) => self.orders.push(order),
            Command::Close { depot } => self.depots.retain(|open| open.name != depot),
        }
        self.commands += 1;
        Ok(self.commands)
    }

    pub fn orders(&self) -> usize {
        self.orders.len()
    }
}
