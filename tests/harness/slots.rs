//! A counting semaphore that admits tests in the order of their arrival.

use std::sync::{Arc, Condvar, Mutex};

pub struct Slots {
    state: Mutex<State>,
    released: Condvar,
}

struct State {
    next_ticket: usize,
    /// Tickets below this number may run.
    admitted: usize,
}

pub struct Slot<'a>(&'a Slots);

impl Slots {
    pub fn new(count: usize) -> Arc<Slots> {
        Arc::new(Slots {
            state: Mutex::new(State {
                next_ticket: 0,
                admitted: count,
            }),
            released: Condvar::new(),
        })
    }

    pub fn acquire(&self) -> Slot<'_> {
        let mut state = self.state.lock().expect("not poisoned");
        let ticket = state.next_ticket;
        state.next_ticket += 1;
        drop(
            self.released
                .wait_while(state, |state| ticket >= state.admitted),
        );
        Slot(self)
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        self.0.state.lock().expect("not poisoned").admitted += 1;
        self.0.released.notify_all();
    }
}
