//! How each tool names and orders its files.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tool {
    Dbmate,
    Diesel,
    Drizzle,
    Flyway,
    GolangMigrate,
    Goose,
    Plain,
    Prisma,
    Refinery,
    RusqliteMigration,
    SqlMigrate,
    Sqlx,
}

pub(crate) const NAMES: [(&str, Tool); 12] = [
    ("dbmate", Tool::Dbmate),
    ("diesel", Tool::Diesel),
    ("drizzle", Tool::Drizzle),
    ("flyway", Tool::Flyway),
    ("golang_migrate", Tool::GolangMigrate),
    ("goose", Tool::Goose),
    ("plain", Tool::Plain),
    ("prisma", Tool::Prisma),
    ("refinery", Tool::Refinery),
    ("rusqlite_migration", Tool::RusqliteMigration),
    ("sql_migrate", Tool::SqlMigrate),
    ("sqlx", Tool::Sqlx),
];

/// The place of a migration in the order of its tool.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Version {
    Numbers(Vec<u64>),
    NumberAndText(u64, String),
    Text(String),
}

impl Tool {
    /// The path of a typical migration.
    pub(crate) fn example(self) -> &'static str {
        match self {
            Self::Dbmate | Self::Goose | Self::Plain | Self::SqlMigrate | Self::Sqlx => {
                "1_name.sql"
            }
            Self::Diesel => "2024-03-01-120000_name/up.sql",
            Self::Drizzle => "0000_name.sql with meta/_journal.json, or 1_name/migration.sql",
            Self::Flyway | Self::Refinery => "V1__name.sql",
            Self::GolangMigrate => "1_name.up.sql",
            Self::Prisma => "20240301120000_name/migration.sql",
            Self::RusqliteMigration => "01-name/up.sql",
        }
    }

    /// Whether the tool passes over this SQL file on its way up.
    pub(crate) fn skips(self, path: &str) -> bool {
        let name = file_name(path);
        match self {
            Self::Dbmate | Self::Goose | Self::SqlMigrate => name != path,
            Self::GolangMigrate | Self::Sqlx => name != path || name.ends_with(".down.sql"),
            Self::Diesel | Self::Drizzle | Self::Prisma | Self::RusqliteMigration => {
                name == "down.sql"
            }
            // It stands for "undo". In refinery it is "unversioned", and runs.
            Self::Flyway => name.strip_prefix('U').and_then(leading_number).is_some(),
            Self::Plain => name.ends_with(".down.sql"),
            Self::Refinery => false,
        }
    }

    /// None if the tool has no migration of such a path.
    pub(crate) fn version(self, path: &str) -> Option<Version> {
        let stem = file_name(path).strip_suffix(".sql")?;
        let folder_of = |file| path.split_once('/').filter(|(_, own)| *own == file).map(|p| p.0);
        let number = |text: &str| Some(Version::Numbers(vec![text.parse().ok()?]));
        match self {
            Self::Dbmate => leading_number(stem).map(|_| Version::Text(path.to_owned())),
            Self::Diesel => {
                Some(Version::Text(folder_of("up.sql")?.split('_').next()?.replace('-', "")))
            }
            Self::Drizzle | Self::Prisma => Some(Version::Text(folder_of("migration.sql")?.into())),
            Self::Flyway => {
                let parts = stem.strip_prefix('V')?.split("__").next()?.split(['.', '_']);
                let mut numbers: Vec<u64> = parts.map(|n| n.parse().ok()).collect::<Option<_>>()?;
                while numbers.pop_if(|last| *last == 0).is_some() {}
                Some(Version::Numbers(numbers))
            }
            Self::GolangMigrate => number(stem.strip_suffix(".up")?.split_once('_')?.0),
            Self::Goose | Self::Sqlx => number(stem.split_once('_')?.0),
            Self::Plain => {
                let parts = stem.trim_start_matches(['v', 'V']).split(['.', '_', '-', ' ']);
                let numbers: Vec<u64> = parts.map_while(|part| part.parse().ok()).collect();
                (!numbers.is_empty() && !path.contains('/')).then_some(Version::Numbers(numbers))
            }
            Self::Refinery => number(stem.strip_prefix(['U', 'V'])?.split_once("__")?.0),
            Self::RusqliteMigration => number(folder_of("up.sql")?.split_once('-')?.0),
            Self::SqlMigrate => Some(match leading_number(stem) {
                Some(number) => Version::NumberAndText(number, path.to_owned()),
                None => Version::Text(path.to_owned()),
            }),
        }
    }
}

fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

fn leading_number(name: &str) -> Option<u64> {
    name.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}
