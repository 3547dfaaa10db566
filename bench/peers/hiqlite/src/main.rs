//! One hiqlite node of three on loopback. Node 1 measures closed loops through its embedded client, as
//! `../client-protocol.mjs` describes.
//!
//!     hiqlite-node ID FOLDER synced|unsynced RAFT_PORT API_PORT RAFT_PORT API_PORT RAFT_PORT API_PORT

use hiqlite::{CacheVariants, Client, LogSync, Node, NodeConfig, Param, Params};
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

const CREATE: &str =
    "CREATE TABLE _bench (id INTEGER PRIMARY KEY, ts INTEGER NOT NULL, name TEXT NOT NULL)";
const INSERT: &str = "INSERT INTO _bench (id, ts, name) VALUES ($1, $2, $3)";
const TRANSACTION_ROWS: usize = 25_000;
const CACHE_KEYS: i64 = 100_000;

static NEXT_ID: AtomicI64 = AtomicI64::new(0);

#[derive(Debug)]
struct OnlyCache;

impl CacheVariants for OnlyCache {
    fn hiqlite_cache_index(&self) -> usize {
        0
    }

    fn hiqlite_cache_variants() -> &'static [(usize, &'static str)] {
        &[(0, "bench")]
    }
}

#[tokio::main]
async fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let client = hiqlite::start_node_with_cache::<OnlyCache>(config(&args))
        .await
        .expect("the node starts");
    if args[0] == "1" {
        until_three_vote(&client).await;
        client.execute(CREATE, vec![]).await.unwrap();
        println!("{{}}");
    }
    for line in std::io::stdin().lines() {
        let line = line.unwrap();
        let words: Vec<&str> = line.split(' ').collect();
        let time = Duration::from_millis(words[2].parse().unwrap());
        closed_loop(&client, words[0], words[1].parse().unwrap(), time).await;
    }
    std::process::exit(0);
}

fn config(args: &[String]) -> NodeConfig {
    let nodes = args[3..].chunks(2).zip(1..).map(|(ports, id)| Node {
        id,
        addr_raft: format!("127.0.0.1:{}", ports[0]),
        addr_api: format!("127.0.0.1:{}", ports[1]),
    });
    NodeConfig {
        node_id: args[0].parse().unwrap(),
        nodes: nodes.collect(),
        listen_addr_api: "127.0.0.1".into(),
        listen_addr_raft: "127.0.0.1".into(),
        data_dir: args[1].clone().into(),
        wal_sync: match args[2].as_str() {
            "synced" => LogSync::Immediate,
            _ => LogSync::IntervalMillis(200),
        },
        // A transaction is one entry, which must fit into one WAL file.
        wal_size: 8 * 1024 * 1024,
        cache_storage_disk: false,
        secret_raft: "only for this benchmark".into(),
        secret_api: "only for this benchmark".into(),
        enc_keys: hiqlite::s3::EncKeys::generate().unwrap(),
        ..Default::default()
    }
}

async fn until_three_vote(client: &Client) {
    loop {
        let groups = [client.metrics_db().await, client.metrics_cache().await];
        let voters = groups.map(|group| group.unwrap().membership_config.voter_ids().count());
        if voters == [3, 3] {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn closed_loop(client: &Client, load: &str, concurrency: usize, time: Duration) {
    let leads = client.is_leader_db().await && client.is_leader_cache().await;
    assert!(leads, "node 1 no longer leads");
    let started = Instant::now();
    let mut callers = tokio::task::JoinSet::new();
    for _ in 0..concurrency {
        let (client, load) = (client.clone(), load.to_string());
        callers.spawn(async move {
            let mut latencies = Vec::new();
            while latencies.is_empty() || started.elapsed() < time {
                let from = Instant::now();
                call(&client, &load).await;
                latencies.push(from.elapsed());
            }
            latencies
        });
    }
    let mut latencies = callers.join_all().await.concat();
    let rate = latencies.len() as f64 / started.elapsed().as_secs_f64();
    latencies.sort();
    let [p50, p99] = [50, 99].map(|p| latencies[latencies.len() * p / 100].as_secs_f64() * 1e3);
    println!(r#"{{"rate":{rate},"p50":{p50},"p99":{p99}}}"#);
}

async fn call(client: &Client, load: &str) {
    match load {
        "insert" => assert_eq!(client.execute(INSERT, next_params()).await.unwrap(), 1),
        "transaction" => {
            let rows: Vec<_> = (0..TRANSACTION_ROWS)
                .map(|_| (INSERT, next_params()))
                .collect();
            assert!(client.txn(rows).await.unwrap().iter().all(Result::is_ok));
        }
        "put" => {
            let row = next_row();
            let key = (row.0 % CACHE_KEYS).to_string();
            client.put(OnlyCache, key, &row, None).await.unwrap();
        }
        _ => panic!("unknown load {load}"),
    }
}

fn next_row() -> (i64, i64, String) {
    let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
    (id, 1_700_000_000, format!("Name {id}"))
}

fn next_params() -> Params {
    let (id, ts, name) = next_row();
    vec![Param::Integer(id), Param::Integer(ts), Param::Text(name)]
}
