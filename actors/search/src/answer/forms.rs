//! English words that mean the same in a question and in its answer: irregular verbs and plurals, and synonyms.

use std::sync::LazyLock;

use rustc_hash::FxHashMap;

use crate::words::stems;

/// The words of a group are separated by spaces.
const GROUPS: &str = "become became,bring brought,build built,choose chose chosen,come came,fall fell,\
    give gave given,go went,grow grew grown,know knew known,lend lent,lose lost,meet met,rise rose,say said,\
    sell sold,send sent,spend spent,take took taken,teach taught,win won,write wrote written author,\
    make made manufacturer,buy bought purchase,pay paid payment payable,hold held capacity,\
    keep kept retain retention store,lead led head run ran manage,begin began begun start commence,\
    end expire expiry finish,cost price fee charge,located location based address,employ employee staff headcount,\
    weigh weight heavy,phone telephone,allow permit,cancel terminate,due deadline,own owner,salary wage,\
    maximum max limit cap,minimum min,approve approval,deliver delivery,renew renewal,\
    day daily,week weekly,month monthly,year yearly annual,hour hourly,die death,born birth,child children,\
    person people,man men,woman women,foot feet,tooth teeth,mouse mice,wife wives,knife knives,shelf shelves,\
    half halves,index indices,matrix matrices,criterion criteria,analysis analyses,bacterium bacteria,bus buses,\
    virus viruses,status statuses,cpu cpus,gpu gpus,menu menus";

/// The stems of a text, each replaced by the first of its group.
pub(super) fn meanings(text: &str) -> impl Iterator<Item = String> {
    stems(text).map(|stem| meaning(&stem).to_owned())
}

pub(super) fn meaning(stem: &str) -> &str {
    static FIRST: LazyLock<FxHashMap<String, String>> = LazyLock::new(|| {
        let groups = GROUPS.split(',').map(|group| Vec::from_iter(stems(group)));
        groups
            .flat_map(|all| all.clone().into_iter().map(move |stem| (stem, all[0].clone())))
            .collect()
    });
    // The stemmer leaves the plural of an abbreviation without vowels, such as "PDFs".
    let is_abbreviation = |rest: &&str| {
        rest.len() == 3 && rest.bytes().all(|it| b"bcdfghjklmnpqrstvwxz".contains(&it))
    };
    let singular = stem.strip_suffix('s').filter(is_abbreviation).unwrap_or(stem);
    FIRST.get(stem).map_or(singular, String::as_str)
}
