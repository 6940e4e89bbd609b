//! A weighted semaphore that admits tests in the order of their arrival.

use std::sync::{Arc, Condvar, Mutex};

pub struct Pool {
    capacity: usize,
    state: Mutex<State>,
    released: Condvar,
}

/// Sums of weights since the start.
#[derive(Default)]
struct State {
    requested: usize,
    released: usize,
}

pub struct Permit<'a> {
    pool: &'a Pool,
    weight: usize,
}

impl Pool {
    pub fn new(capacity: usize) -> Arc<Pool> {
        Arc::new(Pool {
            capacity,
            state: Mutex::default(),
            released: Condvar::new(),
        })
    }

    /// Waits until `weight` fits beside all earlier requests. A weight above the capacity takes the whole pool.
    pub fn acquire(&self, weight: usize) -> Permit<'_> {
        let weight = weight.min(self.capacity);
        let mut state = self.state.lock().expect("not poisoned");
        state.requested += weight;
        let ticket = state.requested;
        let is_full = |state: &mut State| ticket > state.released + self.capacity;
        drop(self.released.wait_while(state, is_full));
        Permit { pool: self, weight }
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.pool.state.lock().expect("not poisoned").released += self.weight;
        self.pool.released.notify_all();
    }
}
