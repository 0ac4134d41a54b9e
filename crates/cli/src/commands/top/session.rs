//! The state of an interactive `dmq top`, and how keys change it.

use std::ops::ControlFlow;

use console::ClusterState;
use ratatui::crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use super::{
    fields::Subject,
    screens::{Screen, Sentence},
    trends::Trends,
};

/// The maximum length of a filter in bytes, which is that of a topic's name.
const FILTER_LENGTH_MAX: usize = common::topic_name::TOPIC_NAME_LENGTH_MAX;

/// Everything that is on the screen.
#[derive(Default)]
pub(super) struct Session {
    /// `None` until the cluster has been observed.
    pub(super) state: Option<ClusterState>,
    pub(super) trends: Trends,
    pub(super) screen: Screen,
    /// Rows are sorted by their figures, so the selection is a subject instead of a position.
    pub(super) selected: Option<Subject>,
    /// Only topics and groups whose names contain this text are shown.
    pub(super) filter: String,
    pub(super) is_typing_filter: bool,
    pub(super) details: Option<Details>,
    pub(super) viewport: Viewport,
}

/// The open details of a row.
pub(super) struct Details {
    pub(super) subject: Subject,
    /// `None` until the first response arrives.
    pub(super) description: Option<Vec<Sentence>>,
    /// The first visible line and column.
    pub(super) scroll: (u16, u16),
}

/// The result of the last drawing. Keys refer to the rows that the user sees.
#[derive(Default)]
pub(super) struct Viewport {
    /// The rows of the screen from top to bottom, including those outside the window.
    pub(super) subjects: Vec<Subject>,
    /// The first visible line.
    pub(super) offset: usize,
    /// The number of visible lines.
    pub(super) height: u16,
}

impl Session {
    pub(super) fn observe(&mut self, state: ClusterState) {
        self.trends.add(&state);
        self.state = Some(state);
    }

    /// Handles a key. Returns `Break` if it ends the command.
    pub(super) fn press(&mut self, key: KeyEvent) -> ControlFlow<()> {
        if key.modifiers.contains(KeyModifiers::CONTROL) {
            let is_end = matches!(key.code, KeyCode::Char('c' | 'd'));
            return if is_end { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
        }
        if self.is_typing_filter && self.edit_filter(key.code) {
            return ControlFlow::Continue(());
        }
        let page = isize::try_from(self.viewport.height.max(1)).unwrap_or(1);
        match key.code {
            KeyCode::Char('q') => return ControlFlow::Break(()),
            KeyCode::Down | KeyCode::Char('j') => self.move_by(1),
            KeyCode::Up | KeyCode::Char('k') => self.move_by(-1),
            KeyCode::PageDown | KeyCode::Char(' ') => self.move_by(page),
            KeyCode::PageUp => self.move_by(-page),
            KeyCode::Home => self.move_by(isize::MIN),
            KeyCode::End => self.move_by(isize::MAX),
            KeyCode::Right | KeyCode::Char('l') => self.scroll_sideways(20),
            KeyCode::Left | KeyCode::Char('h') => self.scroll_sideways(-20),
            KeyCode::Enter if self.details.is_none() => {
                let open = |subject| Details { subject, description: None, scroll: (0, 0) };
                self.details = self.selected.clone().map(open);
            }
            KeyCode::Esc | KeyCode::Backspace | KeyCode::Enter if self.details.is_some() => {
                self.details = None
            }
            KeyCode::Esc => self.filter.clear(),
            KeyCode::Char('/') => (self.is_typing_filter, self.details) = (true, None),
            KeyCode::Tab => self.open_screen_after(1),
            KeyCode::BackTab => self.open_screen_after(Screen::ALL.len() - 1),
            KeyCode::Char(letter) => {
                if let Some((screen, ..)) = Screen::ALL.iter().find(|(_, key, _)| *key == letter) {
                    self.open(*screen);
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }

    /// Returns whether the key belongs to the filter. Arrow keys still move the selection.
    fn edit_filter(&mut self, key: KeyCode) -> bool {
        match key {
            KeyCode::Char(letter) if self.filter.len() < FILTER_LENGTH_MAX => self.filter.push(letter),
            KeyCode::Char(_) => {}
            KeyCode::Backspace => _ = self.filter.pop(),
            KeyCode::Enter => self.is_typing_filter = false,
            KeyCode::Esc => (self.is_typing_filter, self.filter) = (false, String::new()),
            _ => return false,
        }
        true
    }

    fn open(&mut self, screen: Screen) {
        (self.screen, self.details, self.viewport.offset) = (screen, None, 0);
    }

    fn open_screen_after(&mut self, distance: usize) {
        let mut screens = Screen::ALL.iter().map(|(screen, ..)| *screen).cycle();
        screens.find(|screen| *screen == self.screen);
        self.open(screens.nth(distance - 1).unwrap_or_default());
    }

    /// Moves the selection, or scrolls the details.
    fn move_by(&mut self, lines: isize) {
        if let Some(Details { scroll: (line, _), .. }) = &mut self.details {
            *line = u16::try_from(usize::from(*line).saturating_add_signed(lines)).unwrap_or(u16::MAX);
            return;
        }
        let subjects = &self.viewport.subjects;
        let position = subjects.iter().position(|subject| Some(subject) == self.selected.as_ref());
        let next = subjects.get(position.unwrap_or_default().saturating_add_signed(lines));
        self.selected = next.or_else(|| subjects.last()).cloned();
    }

    fn scroll_sideways(&mut self, columns: i16) {
        if let Some(Details { scroll: (_, column), .. }) = &mut self.details {
            *column = column.saturating_add_signed(columns);
        }
    }
}
