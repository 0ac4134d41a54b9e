//! Lays out a [`Session`] for the current size of the terminal.

use ratatui::{
    Frame,
    layout::{Constraint, Layout, Rect},
    style::{Style, Stylize as _},
    text::{Line, Span},
    widgets::{Block, List, ListState, Paragraph, Sparkline, Wrap},
};
use serde_json::Value;

use super::{
    details::Summary,
    fields::{Subject, printable},
    screens::{Listing, Screen, Sentence, Tables},
    session::{Details, Session, Viewport},
    trends::{STEP_MS, Trends},
};

/// The height of the chart in the details, with its title.
const CHART_HEIGHT: u16 = 6;

/// Draws the session, and updates its selection and its viewport to match what is visible.
pub(super) fn draw(session: &mut Session, frame: &mut Frame<'_>) {
    let [main, tabs, keys] = frame.area().layout(&Layout::vertical([
        Constraint::Fill(1),
        Constraint::Length(1),
        Constraint::Length(1),
    ]));
    frame.render_widget(tab_line(session), tabs);
    frame.render_widget(key_line(session), keys);
    let Session { state: Some(state), trends, screen, selected, details, viewport, .. } = session else {
        return frame.render_widget(Line::from("Connecting to the cluster ..."), main);
    };
    let mut sentences = screen.sentences(&state.overview);
    if details.is_some() {
        sentences.truncate(1);
    }
    let rest = draw_sentences(&sentences, frame, main);
    if let Some(details) = details {
        viewport.height = draw_details(details, &state.overview, trends, frame, rest);
    } else {
        let name_width_max = usize::from(rest.width).saturating_sub(55).max(16);
        let listings = Tables { state, trends: Some(trends), name_width_max }.of(*screen);
        draw_listings(listings, selected, viewport, frame, rest);
    }
}

/// Draws the sentences at the top, and returns the area below them. They take at most half of
/// `area`, but the headline always has a line.
fn draw_sentences(sentences: &[Sentence], frame: &mut Frame<'_>, area: Rect) -> Rect {
    let mut lines: Vec<Line<'_>> = sentences.iter().map(line_of).collect();
    if let Some(headline) = lines.first_mut() {
        headline.style = headline.style.bold();
    }
    let paragraph = Paragraph::new(lines).wrap(Wrap { trim: false });
    let needed = u16::try_from(paragraph.line_count(area.width)).unwrap_or(u16::MAX);
    let height = needed.min(area.height.div_ceil(2));
    frame.render_widget(paragraph, Rect { height, ..area });
    below(area, height.saturating_add(1))
}

fn draw_listings(
    listings: Vec<Listing>,
    selected: &mut Option<Subject>,
    viewport: &mut Viewport,
    frame: &mut Frame<'_>,
    mut area: Rect,
) {
    viewport.subjects = listings.iter().flat_map(|it| &it.rows).map(|(subject, _)| subject.clone()).collect();
    if selected.as_ref().is_none_or(|subject| !viewport.subjects.contains(subject)) {
        *selected = viewport.subjects.first().cloned();
    }
    // The header of a single table does not scroll.
    let has_fixed_header = listings.len() == 1;
    let mut lines = Vec::new();
    let mut position = None;
    for Listing { header, rows, footer } in listings {
        let header = Line::from(header).dim();
        if has_fixed_header {
            frame.render_widget(header, Rect { height: area.height.min(1), ..area });
            area = below(area, 1);
        } else {
            lines.extend((!lines.is_empty()).then(Line::default).into_iter().chain([header]));
        }
        for (subject, text) in rows {
            if selected.as_ref() == Some(&subject) {
                position = Some(lines.len());
            }
            lines.push(Line::from(text));
        }
        lines.extend(footer.map(|text| Line::from(text).dim()));
    }
    // A larger window shows earlier rows again, instead of empty lines at the end.
    let offset = viewport.offset.min(lines.len().saturating_sub(area.height.into()));
    let mut state = ListState::default().with_offset(offset).with_selected(position);
    let list = List::new(lines).highlight_style(Style::new().reversed()).scroll_padding(1);
    frame.render_stateful_widget(list, area, &mut state);
    (viewport.offset, viewport.height) = (state.offset(), area.height);
}

/// Returns the number of visible lines of text.
fn draw_details(
    details: &mut Details,
    overview: &Value,
    trends: &Trends,
    frame: &mut Frame<'_>,
    area: Rect,
) -> u16 {
    let Summary { title, command, sentences } = Summary::of(&details.subject, overview);
    let title = Line::from_iter([title.bold(), Span::raw("   "), command.dim()]);
    frame.render_widget(title, Rect { height: area.height.min(1), ..area });
    let mut area = below(area, 1);
    let values = trends.newest(&details.subject, area.width.into());
    if !values.is_empty() && area.height >= 2 * CHART_HEIGHT {
        frame.render_widget(chart(&details.subject, &values), Rect { height: CHART_HEIGHT, ..area });
        area = below(area, CHART_HEIGHT + 1);
    }
    let mut lines: Vec<Line<'_>> = sentences.iter().map(line_of).collect();
    match &details.description {
        Some(description) => lines.extend(description.iter().map(line_of)),
        None => lines.push(Line::from("Loading ...").dim()),
    }
    let hidden = |size: usize, visible: u16| u16::try_from(size).unwrap_or(u16::MAX).saturating_sub(visible);
    let width = lines.iter().map(Line::width).max().unwrap_or_default();
    let (line, column) = details.scroll;
    details.scroll = (line.min(hidden(lines.len(), area.height)), column.min(hidden(width, area.width)));
    frame.render_widget(Paragraph::new(lines).scroll(details.scroll), area);
    area.height
}

fn chart(subject: &Subject, values: &[Option<f64>]) -> Sparkline<'static> {
    let measure = if matches!(subject, Subject::Group(_)) { "Lag in records" } else { "Records per second" };
    let highest = values.iter().flatten().copied().fold(0.0, f64::max);
    let now = values.last().copied().flatten().map_or_else(|| "unknown".to_owned(), |it| format!("{it:.0}"));
    let time = explain::text::duration(values.len() as u64 * STEP_MS);
    let title = format!("{measure}: {now} now, at most {highest:.0} in the last {time}");
    // The widget takes whole numbers, and rates can be below one.
    let bars = values.iter().map(|value| value.map(|value| (value * 100.0) as u64));
    Sparkline::default().block(Block::new().title(title)).data(bars).cyan()
}

fn tab_line(session: &Session) -> Line<'static> {
    let tab = |(screen, key, title): &(Screen, char, &str)| {
        let tab = Span::raw(format!(" {key} {title} "));
        if *screen == session.screen { tab.reversed() } else { tab }
    };
    Screen::ALL.iter().map(tab).chain([Span::raw(" q quit")]).collect()
}

fn key_line(session: &Session) -> Line<'static> {
    let filter = printable(&session.filter);
    if session.is_typing_filter {
        Line::from_iter([Span::raw(format!(" /{filter}")), " ".reversed(), "  Enter keep  Esc clear".dim()])
    } else if session.details.is_some() {
        Line::from(" ↑↓←→ scroll  Esc back").dim()
    } else if filter.is_empty() {
        Line::from(" ↑↓ select  Enter details  / filter topics and groups").dim()
    } else {
        Line::from_iter([format!(" /{filter}").bold(), "  ↑↓ select  Enter details  Esc clear".dim()])
    }
}

fn line_of(sentence: &Sentence) -> Line<'_> {
    let line = Line::from(sentence.text.as_str());
    if sentence.is_error { line.red() } else { line }
}

/// Returns `area` without its first lines.
fn below(area: Rect, lines: u16) -> Rect {
    let lines = lines.min(area.height);
    Rect { y: area.y.saturating_add(lines), height: area.height - lines, ..area }
}
