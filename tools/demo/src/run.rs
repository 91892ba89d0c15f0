//! Runs the demo once: prepares the state, replays the session and reports.

use std::time::Duration;

use crate::arguments::Arguments;
use crate::change::Snapshot;
use crate::chaos::{Chaos, InjectedFaults};
use crate::deliveries::Deliveries;
use crate::page;
use crate::rehearsal::Rehearsal;
use crate::relay;
use crate::replay::{self, Replayed};
use crate::screen::{self, Summary};
use crate::settle::{self, Settled};
use crate::stack::Stack;
use crate::state::{self, Found, Wanted};
use crate::verdict::Evidence;

type Error = Box<dyn std::error::Error>;

/// Returns whether every check passed.
pub async fn demo(arguments: &Arguments) -> Result<bool, Error> {
    let rehearsal = Rehearsal::prepare(arguments)?;
    println!("\n{}", screen::introduction(!arguments.no_chaos));
    rehearsal.choices.iter().for_each(|choice| println!("{choice}"));

    let stack = Stack::from_environment().await?;
    let wanted = if arguments.data.is_some() { Wanted::Kept } else { Wanted::Empty };
    let found = state::prepare(&stack, &rehearsal.dataset, &rehearsal.config, wanted).await?;
    if found == Found::Earlier {
        println!("The database has an earlier run of this data, which is kept.");
    }

    let before = Snapshot::take(&stack).await?;
    let played = play(&stack, &rehearsal, arguments).await?;
    let change = before.until(&Snapshot::take(&stack).await?);
    let explanations = audit::explanations(&stack.db, &rehearsal.dataset).await?;
    let verdict = evidence(&stack, &rehearsal, &played, &explanations).await?.judge();

    played.replayed.problems().for_each(|problem| println!("{problem}"));
    print!("{}", Summary { explanations: &explanations, injected: &played.injected, verdict: &verdict });
    if found == Found::Earlier || arguments.expect_no_change {
        print!("{change}");
    }
    let statistics = format!("{}{}\n\n{change}", played.deliveries, played.replayed.timing());
    let page = page::write(&stack, &rehearsal, &played.injected, &verdict, &statistics).await?;
    println!("Charts, the other moves and all numbers: {}", page.display());
    Ok(verdict.holds() && (change.is_none() || !arguments.expect_no_change))
}

struct Played {
    replayed: Replayed,
    settled: Settled,
    injected: InjectedFaults,
    deliveries: Deliveries,
}

async fn play(stack: &Stack, rehearsal: &Rehearsal, arguments: &Arguments) -> Result<Played, Error> {
    let began = tailcar::job::window::database_now(&stack.db).await?;
    let schedule = relay::Schedule::start(stack.aws.clone(), stack.function("relay")?.to_owned());
    let mut chaos = if arguments.no_chaos {
        Chaos::none(stack)
    } else {
        Chaos::in_the_middle(stack, rehearsal.windows.len())
    };
    let replayed = replay::run(stack, rehearsal, &mut chaos).await?;
    let settled = settle::wait(stack, Duration::from_secs(arguments.settle)).await?;
    let runs = schedule.end().await?;
    let injected = chaos.injected();
    let deliveries = Deliveries::count(stack, &runs, injected.duplicates(), began).await?;
    Ok(Played { replayed, settled, injected, deliveries })
}

async fn evidence(
    stack: &Stack,
    rehearsal: &Rehearsal,
    played: &Played,
    explanations: &[audit::Explained],
) -> Result<Evidence, Error> {
    let windows = audit::windows(&stack.db).await?;
    let ours = windows.iter().find(|windows| windows.dataset == rehearsal.dataset);
    let symbols = audit::symbols(&stack.db, &rehearsal.dataset).await?;
    let implied = audit::implied_jobs(&stack.db, &rehearsal.dataset).await?;
    let rightly_explained = rehearsal.planted().filter(|shock| {
        let mut own =
            explanations.iter().filter(|one| shock.covers(&one.symbol, one.window_start)).peekable();
        own.peek().is_some() && own.all(|one| one.verdict == shock.verdict())
    });
    Ok(Evidence {
        causes: (rehearsal.planted().count(), rightly_explained.count()),
        balance: played.settled.balance,
        absent: audit::absent(&stack.db, &implied).await?.len(),
        messages: played.settled.messages,
        dead_letters: settle::messages(stack, stack.deployed.dead_letter_queues.values()).await?,
        miscounted: audit::miscounted(&stack.db).await?,
        windows: (
            i64::try_from(rehearsal.caught_up + rehearsal.windows.len())?,
            ours.map_or(0, |ours| ours.windows),
        ),
        triggers: (
            rehearsal.expected.triggers.clone(),
            audit::triggers(&stack.db, &rehearsal.dataset).await?,
        ),
        bars: (
            rehearsal.expected.bars,
            ours.map_or(0, |ours| ours.bars),
            symbols.iter().map(|symbol| symbol.bars).sum(),
        ),
        in_time: played.replayed.in_time(),
    })
}
