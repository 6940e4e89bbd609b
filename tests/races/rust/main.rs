//! An LSM store of registers and sets, whose tables all stay in memory.
//!
//! A flush turns `N.wal` into `N.table`. Higher generations shadow lower generations.
//! Usage: `races-rust ADDRESS`, in the data directory.

use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;
use std::{env, mem, process, thread};

const FLUSH_INTERVAL: Duration = Duration::from_millis(100);
const COMPACTION_INTERVAL: Duration = Duration::from_millis(350);

struct Table {
    generation: u64,
    rows: BTreeMap<String, String>,
}

struct Wal {
    generation: u64,
    file: File,
}

#[derive(Default)]
struct Levels {
    memtable: HashMap<String, String>,
    flushing: Option<Arc<Table>>,
    /// Oldest first.
    tables: Vec<Arc<Table>>,
}

struct Store {
    bug: String,
    /// Serializes writers. Locked before `levels`.
    wal: Mutex<Wal>,
    levels: RwLock<Levels>,
}

fn fatal<T>(error: io::Error) -> T {
    eprintln!("fatal: {error}");
    process::exit(1)
}

fn sync_dir() -> io::Result<()> {
    File::open(".")?.sync_all()
}

/// Formats a record with its FNV-1a checksum.
fn encode(key: &str, value: &str) -> String {
    let row = format!("{key} {value}");
    let step = |sum: u32, byte| (sum ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    format!("{:08x} {row}\n", row.bytes().fold(0x811c_9dc5, step))
}

fn decode(line: &str) -> Option<(String, String)> {
    let (key, value) = line.get(9..)?.strip_suffix('\n')?.split_once(' ')?;
    (encode(key, value) == line).then(|| (key.into(), value.into()))
}

impl Table {
    fn build(generation: u64, source: impl IntoIterator<Item = (String, String)>) -> Arc<Self> {
        let mut rows = BTreeMap::new();
        rows.extend(source);
        Arc::new(Self { generation, rows })
    }

    fn save(&self) -> io::Result<()> {
        let temporary = format!("{}.tmp", self.generation);
        let records: String = self.rows.iter().map(|(k, v)| encode(k, v)).collect();
        let mut file = File::create(&temporary)?;
        file.write_all(records.as_bytes())?;
        file.sync_all()?;
        fs::rename(temporary, format!("{}.table", self.generation))?;
        sync_dir()
    }
}

impl Wal {
    fn create(generation: u64) -> io::Result<Self> {
        let file = File::create(format!("{generation}.wal"))?;
        sync_dir()?;
        Ok(Self { generation, file })
    }
}

impl Store {
    /// Merges all existing files into a new table, and starts an empty WAL.
    fn open() -> io::Result<Self> {
        let mut files = Vec::new();
        for entry in fs::read_dir(".")? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if let Some((stem, "wal" | "table")) = name.split_once('.') {
                files.push((stem.parse::<u64>().map_err(io::Error::other)?, name));
            }
        }
        files.sort();
        let mut rows = Vec::new();
        for (_, name) in &files {
            let text = String::from_utf8_lossy(&fs::read(name)?).into_owned();
            rows.extend(text.split_inclusive('\n').map_while(decode));
        }
        let base = Table::build(files.last().map_or(0, |file| file.0 + 1), rows);
        base.save()?;
        files.iter().try_for_each(|file| fs::remove_file(&file.1))?;
        Ok(Self {
            bug: env::var("BUG").unwrap_or_default(),
            wal: Mutex::new(Wal::create(base.generation + 1)?),
            levels: RwLock::new(Levels {
                tables: vec![base],
                ..Levels::default()
            }),
        })
    }

    fn get(&self, key: &str) -> String {
        let levels = self.levels.read().unwrap();
        let mut tables = levels.tables.iter().chain(&levels.flushing).rev();
        let recent = levels.memtable.get(key);
        let value = recent.or_else(|| tables.find_map(|table| table.rows.get(key)));
        value.map_or("null", String::as_str).to_owned()
    }

    fn scan(&self, prefix: &str) -> String {
        let levels = self.levels.read().unwrap();
        let tables = levels.tables.iter().chain(&levels.flushing);
        let rows = tables.flat_map(|table| &table.rows).chain(&levels.memtable);
        let found: BTreeMap<_, _> = rows.filter(|(key, _)| key.starts_with(prefix)).collect();
        let values: Vec<_> = found.into_values().map(String::as_str).collect();
        format!("[{}]", values.join(","))
    }

    fn put(&self, key: &str, expected: Option<&str>, value: &str) -> bool {
        let mut wal = self.wal.lock().unwrap();
        if expected.is_some_and(|expected| self.get(key) != expected) {
            return false;
        }
        // Exit with the lock held, so that no record follows a partial record.
        let written = wal.file.write_all(encode(key, value).as_bytes());
        written.unwrap_or_else(fatal);
        wal.file.sync_data().unwrap_or_else(fatal);
        let mut levels = self.levels.write().unwrap();
        levels.memtable.insert(key.into(), value.into());
        true
    }

    fn freeze(&self, generation: u64) -> Arc<Table> {
        let mut levels = self.levels.write().unwrap();
        let rows = if self.bug == "rust-1" {
            mem::take(&mut levels.memtable)
        } else {
            levels.memtable.clone()
        };
        // Sorting must not block readers.
        drop(levels);
        let table = Table::build(generation, rows);
        let mut levels = self.levels.write().unwrap();
        levels.memtable.clear();
        levels.flushing = Some(Arc::clone(&table));
        table
    }

    fn flush(&self) -> io::Result<()> {
        let mut wal = self.wal.lock().unwrap();
        if self.levels.read().unwrap().memtable.is_empty() {
            return Ok(());
        }
        let table = self.freeze(wal.generation);
        *wal = Wal::create(wal.generation + 1)?;
        drop(wal);
        table.save()?;
        fs::remove_file(format!("{}.wal", table.generation))?;
        let mut levels = self.levels.write().unwrap();
        levels.flushing = None;
        levels.tables.push(table);
        Ok(())
    }

    fn compact(&self) -> io::Result<()> {
        let inputs = self.levels.read().unwrap().tables.clone();
        let [_, .., newest] = inputs.as_slice() else {
            return Ok(());
        };
        let rows = inputs.iter().flat_map(|table| table.rows.clone());
        let merged = Table::build(newest.generation, rows);
        // Readers can switch before the save, because the input files hold the same data.
        let mut levels = self.levels.write().unwrap();
        if self.bug == "rust-2" {
            levels.tables = vec![Arc::clone(&merged)];
        } else {
            levels.tables.splice(..inputs.len(), [Arc::clone(&merged)]);
        }
        drop(levels);
        merged.save()?;
        for table in &inputs[..inputs.len() - 1] {
            fs::remove_file(format!("{}.table", table.generation))?;
        }
        Ok(())
    }

    fn route(&self, path: &str) -> (&'static str, String) {
        let stored = match path.split('/').skip(1).collect::<Vec<_>>()[..] {
            ["register", key] => return ("200 OK", self.get(key)),
            ["set", key] => return ("200 OK", self.scan(&format!("{key}/"))),
            ["write", key, value] => self.put(key, None, value),
            ["cas", key, from, to] => self.put(key, Some(from), to),
            ["add", key, value] => self.put(&format!("{key}/{value}"), None, value),
            _ => return ("400 Bad Request", String::new()),
        };
        let status = if stored { "200 OK" } else { "409 Conflict" };
        (status, String::new())
    }

    /// Serves HTTP requests, which have no bodies.
    fn serve(&self, mut stream: &TcpStream) -> io::Result<()> {
        let mut reader = BufReader::new(stream);
        loop {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                if reader.read_line(&mut head)? == 0 {
                    return Ok(());
                }
            }
            let (status, body) = self.route(head.split(' ').nth(1).unwrap_or_default());
            let length = body.len();
            let response = format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\n\r\n{body}");
            stream.write_all(response.as_bytes())?;
        }
    }

    fn repeat(&self, interval: Duration, job: fn(&Self) -> io::Result<()>) {
        loop {
            thread::sleep(interval);
            job(self).unwrap_or_else(fatal);
        }
    }
}

fn main() -> io::Result<()> {
    let address = env::args().nth(1).expect("usage: races-rust ADDRESS");
    let store = &Store::open()?;
    let listener = TcpListener::bind(address)?;
    thread::scope(|scope| {
        scope.spawn(move || store.repeat(FLUSH_INTERVAL, Store::flush));
        scope.spawn(move || store.repeat(COMPACTION_INTERVAL, Store::compact));
        for stream in listener.incoming().flatten() {
            scope.spawn(move || store.serve(&stream));
        }
    });
    Ok(())
}
