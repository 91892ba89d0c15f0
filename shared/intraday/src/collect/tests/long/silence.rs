//! A symbol without bars: it is either not traded or late, and no response says which.

use sqlx::PgPool;

use crate::collect::tests::coverage::clear;
use crate::collect::tests::provider::{Market, symbol};

#[testkit::test(Market)]
async fn silence_of_a_symbol_and_of_the_closing_minute_becomes_nothing_traded(db: PgPool) {
    let market = Market::new(&db, 2, 4, "");
    market.provider().closes.retain(|(name, minute), _| *name == symbol(0) && *minute < 3);
    for (now, before_close, with_close) in [(4, false, false), (30, true, false), (63, true, true)] {
        assert!(!market.run(now).await.bars_incomplete);
        let told = (market.is_complete(None, 0, 3).await, market.is_complete(None, 0, 4).await);
        assert_eq!(told, (before_close, with_close), "at {now}");
    }
}

#[testkit::test(Market)]
async fn bars_of_a_symbol_that_lags_by_up_to_a_day_are_collected(db: PgPool) {
    for entries in ["", "symbols_per_request = 10"] {
        let market = Market::new(&db, 5, 10, entries);
        market.provider().lags =
            [(1, 15), (2, 75), (3, 300), (4, 1_439)].map(|(number, lag)| (symbol(number), lag)).into();
        for now in (8..1_540).step_by(37) {
            market.run(now).await;
        }
        market.assert_all_stored(entries).await;
        clear(&db).await;
    }
}

#[testkit::test(Market)]
async fn silent_symbol_does_not_make_its_batch_reach_back(db: PgPool) {
    let market = Market::new(&db, 2, 200, "symbols_per_request = 10");
    market.provider().closes.retain(|(name, _), _| *name == symbol(0));
    for now in [60, 120, 180, 181] {
        market.run(now).await;
    }
    assert!(market.provider().bytes < 65 * "1522848600,S0000,1,999,1,100,1\n".len());
}

#[testkit::test(Market)]
async fn late_bar_is_a_gap_for_five_minutes_after_the_delay_and_then_a_correction(db: PgPool) {
    for delay in [0, 7] {
        let market = Market::new(&db, 3, 20, &format!("delay_minutes = {delay}"));
        market.provider().lags = [(symbol(1), delay + 5), (symbol(2), delay + 6)].into();
        let told = async |number| {
            let has_bar = market.stored().await.contains_key(&(symbol(number), 0));
            (has_bar, market.is_complete(Some(&symbol(number)), 0, 1).await)
        };

        market.run(delay + 5).await;
        assert_eq!([told(1).await, told(2).await], [(false, false); 2], "{delay}");
        market.run(delay + 6).await;
        assert_eq!([told(1).await, told(2).await], [(true, true), (false, true)], "{delay}");
        market.run(delay + 7).await;
        assert_eq!(told(2).await, (true, true), "{delay}");
        clear(&db).await;
    }
}
