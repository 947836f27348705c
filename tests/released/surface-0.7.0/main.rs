//! Written by `tests/released/surface`. Do not edit.
//! Has the checks that no earlier surface has. It is compiled, never run.
#![allow(warnings)]

mod root_1;
mod testing_sim_1;

/// A value of exactly this type: no coercion hides a change.
struct Is<T>(T);

trait Exactly: Sized {
    fn exactly(self) -> Is<Self> {
        Is(self)
    }
}

impl<T> Exactly for T {}

fn any<T>() -> T {
    loop {}
}

fn send(_: impl Send) {}
